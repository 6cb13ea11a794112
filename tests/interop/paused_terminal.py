"""Runs a broker whose output nobody takes. Arguments: the scenario, its MQTT port, its command."""
import os, pty, re, select, socket, subprocess, sys, termios, time

scenario, port, *command = sys.argv[1:]
PATIENCE = 60
reader, writer = os.pipe() if scenario == "full pipe" else pty.openpty()


def pause():
    if os.isatty(writer):
        return termios.tcflow(writer, termios.TCOOFF)
    while select.select([], [writer], [], 0)[1]:
        os.write(writer, b"\n" * 4096)


def connect():
    for _ in range(PATIENCE * 10):
        try:
            return socket.create_connection(("127.0.0.1", int(port)), PATIENCE)
        except ConnectionRefusedError:
            time.sleep(0.1)
    raise TimeoutError("the broker does not listen")


def serve(numbers):
    for number in numbers:
        with connect() as client:
            client.sendall(b"\x10\x11\0\4MQTT\4\2\0\0\0\5c%04d" % number)
            assert client.recv(4) == b"\x20\2\0\0"
            client.sendall(b"\xe0\0")


def read_up_to(last):
    text = b""
    while last not in text:
        assert select.select([reader], [], [], PATIENCE)[0], text
        text += os.read(reader, 4096)
    return text.decode()


pause()
stdout = subprocess.DEVNULL if scenario == "full pipe" else writer
broker = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=stdout, stderr=writer)
try:
    serve(range(200))
    if scenario == "full pipe":
        text = read_up_to(b"Recovered")
    else:
        termios.tcflow(writer, termios.TCOON)
        text = read_up_to(b"c0199")
        assert [int(n) for n in re.findall(r'\bconnected".*?=c(\d{4})', text)] == list(range(200)), text
        assert not re.search(r".time=\d{4}", text), text
    assert re.search(r"warning: .*Ctrl-C stops it", text, re.S), text
    pause()
    serve(range(5))
    if scenario == "terminal that hangs up":
        os.close(reader)
        serve(range(50))
    broker.terminate()
    assert broker.wait(PATIENCE) == 0
    assert os.get_blocking(writer), "the shell would find its terminal non-blocking"
finally:
    broker.kill()
