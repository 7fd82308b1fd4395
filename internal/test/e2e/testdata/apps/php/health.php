<?php
require 'shop.php';
http_response_code(ready() ? 200 : 503);
