"""terminal.py HOW COMMAND types the command into a shell on a real terminal, and prints what that shows.

When a program of terminal.ts pauses, it interrupts the command in that way, and lets the program go on.
"""
import os
import pty
import select
import signal
import sys

STATE = "/run/terminal"
how, command = sys.argv[1:]

shell, terminal = pty.fork()
if shell == 0:
    # Python ignores this signal, and a user's shell does not.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    os.execvpe("bash", ["bash", "--norc", "--noediting", "-i"], {**os.environ, "PS1": ""})
# The shell drops the rest of a line after Ctrl-C, but it still comes back to its prompt.
os.write(terminal, f"PROMPT_COMMAND=exit; {command}\n".encode())


def show(seconds):
    """Returns False once nobody has the terminal open."""
    try:
        if select.select([terminal], [], [], seconds)[0]:
            sys.stdout.buffer.write(os.read(terminal, 65536).replace(b"\r", b""))
        return True
    except OSError:
        return False


def type_ctrl_c():
    os.write(terminal, b"\x03")
    # The terminal sends the signal before it echoes the key.
    shown = b""
    while b"^C" not in shown:
        shown += os.read(terminal, 65536)
    sys.stdout.buffer.write(shown.replace(b"\r", b""))


is_open = True
while is_open and not os.path.exists(f"{STATE}/paused"):
    is_open = show(0.02)
if is_open and how == "close":
    # The shell passes the hangup on to its job before it ends.
    os.close(terminal)
    os.waitpid(shell, 0)
    is_open = False
elif is_open and how == "ctrl-c":
    type_ctrl_c()
elif is_open:
    os.killpg(os.tcgetpgrp(terminal), signal.Signals[how])
open(f"{STATE}/resumed", "w").close()
while is_open:
    is_open = show(None)
