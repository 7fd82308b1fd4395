<?php
define('RELEASE', file_get_contents('release'));
file_put_contents('visits', $_SERVER['REQUEST_URI'] . "\n", FILE_APPEND);

function ready(): bool
{
    return RELEASE !== 'broken';
}
