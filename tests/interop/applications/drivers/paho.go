// Paho Go, with the lines of ../driver.ts. Each process is one application.
package main

import (
	"bufio"
	"encoding/hex"
	"fmt"
	"log"
	"os"
	"regexp"
	"strconv"
	"strings"

	mqtt "github.com/eclipse/paho.mqtt.golang"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func number(word string) byte { return byte(must(strconv.Atoi(word))) }

func reporter(id, filter string) mqtt.MessageHandler {
	return func(_ mqtt.Client, message mqtt.Message) {
		payload := hex.EncodeToString(message.Payload())
		if payload == "" {
			payload = "-"
		}
		retain := map[bool]int{true: 1}[message.Retained()]
		fmt.Println("message", id, filter, message.Topic(), message.Qos(), retain, payload, "- -")
	}
}

func start(id string, words []string) mqtt.Client {
	transport, port, level, durable := words[0], words[1], number(words[2]), words[3] == "1"
	qos, will, filters := number(words[4]), words[5], words[6:]
	url := transport + "://127.0.0.1:" + port
	if transport == "unix" {
		url = "unix://" + port + ".sock"
	}
	options := mqtt.NewClientOptions().AddBroker(url).SetClientID(id).SetCleanSession(!durable).
		SetProtocolVersion(uint(level)).SetUsername("device").SetPassword(os.Getenv("MQTT_PASSWORD"))
	if will != "-" {
		options.SetWill(will, "gone", qos, false)
	}
	options.SetOnConnectHandler(func(client mqtt.Client) {
		for _, filter := range filters {
			client.Subscribe(filter, qos, nil).Wait()
		}
	})
	client := mqtt.NewClient(options)
	// A backlog arrives before the subscriptions are made again, so the routes come first.
	group := regexp.MustCompile(`^\$share/\w+/`)
	for _, filter := range filters {
		client.AddRoute(group.ReplaceAllString(filter, ""), reporter(id, filter))
	}
	token := client.Connect()
	must(token.Wait(), token.Error())
	return client
}

func main() {
	os.Setenv("SSL_CERT_FILE", "ca.pem")
	os.Setenv("SSL_CERT_DIR", "none")
	mqtt.ERROR = log.Default()
	var client mqtt.Client
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		switch words := strings.Fields(lines.Text()); words[0] {
		case "start":
			client = start(words[1], words[2:])
		case "publish":
			payload := must(hex.DecodeString(strings.TrimPrefix(words[4], "-")))
			client.Publish(words[3], number(words[2]), false, payload)
		case "stop":
			client.Disconnect(30_000)
			fmt.Println("stopped", words[1])
		}
	}
}
