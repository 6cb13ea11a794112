<?php
// client.php PORT: php-amqplib with its default login, AMQPLAIN, delays a message.
require 'PhpAmqpLib/autoload.php';

use PhpAmqpLib\Connection\AMQPStreamConnection;
use PhpAmqpLib\Message\AMQPMessage;
use PhpAmqpLib\Wire\AMQPTable;

$connection = new AMQPStreamConnection('127.0.0.1', $argv[1], 'guest', 'guest');
$channel = $connection->channel();
$channel->queue_declare('now', false, true, false, false);
$channel->queue_declare('later', false, true, false, false, false, new AMQPTable([
    'x-message-ttl' => 20,
    'x-dead-letter-exchange' => '',
    'x-dead-letter-routing-key' => 'now',
]));
$channel->basic_consume('now', '', false, false, false, false, function ($message) {
    $death = $message->get('application_headers')->getNativeData()['x-death'][0];
    echo "{$message->body} {$death['reason']} {$death['count']}\n";
    $message->ack();
});
$channel->basic_publish(new AMQPMessage('hello', ['delivery_mode' => 2]), '', 'later');
$channel->wait();
$connection->close();
