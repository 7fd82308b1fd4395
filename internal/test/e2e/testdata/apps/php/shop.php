<?php
define('RELEASE', file_get_contents('release'));
file_put_contents('visits', $_SERVER['REQUEST_URI'] . "\n", FILE_APPEND);

function ready(): bool
{
    if (file_exists('deadlock')) {
        $first = fopen('deadlock', 'r');
        $second = fopen('deadlock', 'r');
        flock($first, LOCK_EX);
        flock($second, LOCK_EX);
    }
    return RELEASE !== 'broken';
}
