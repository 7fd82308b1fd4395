<?php
require 'shop.php';

switch (parse_url($_SERVER['REQUEST_URI'], PHP_URL_PATH)) {
    case '/':
        session_start();
        echo 'welcome';
        break;
    case '/account':
        header('Location: /login');
        break;
    case '/page':
        if (!ready()) {
            http_response_code(500);
            break;
        }
        usleep(1000 * (int) $_GET['ms']);
        echo RELEASE, ' ', explode(',', $_SERVER['HTTP_X_FORWARDED_FOR'] ?? '')[0];
        break;
    case '/stream':
        header('Content-Type: text/event-stream');
        header('X-Accel-Buffering: no');
        ob_end_flush();
        for ($number = 0; !file_exists('end-streams'); $number++) {
            echo "data: $number\n\n";
            flush();
            usleep(100000);
        }
        echo "data: end\n\n";
        break;
    case '/crash':
        posix_kill(getmypid(), 9);
        break;
    default:
        http_response_code(404);
}
