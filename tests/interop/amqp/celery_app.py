"""celery_app.py PORT classic|quorum [USER:PASSWORD]: starts a worker with Celery's defaults and prints what it does."""
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time

from celery import Celery, chord
from kombu import Queue

if __name__ == "__main__":
    results = tempfile.TemporaryDirectory()
    os.environ.update(PORT=sys.argv[1], KIND=sys.argv[2], RESULTS=results.name)
    os.environ["LOGIN"] = sys.argv[3] if len(sys.argv) > 3 else "guest:guest"

WAIT = 60
quorum = os.environ["KIND"] == "quorum"
app = Celery("celery_app", broker=f"amqp://{os.environ['LOGIN']}@127.0.0.1:{os.environ['PORT']}//")
if quorum:
    # Celery has no chords with rpc://, and delays in the broker only behind a topic exchange.
    app.conf.update(
        result_backend="file://" + os.environ["RESULTS"],
        task_default_queue_type="quorum",
        task_default_exchange_type="topic",
        broker_transport_options={"confirm_publish": True},
    )
else:
    app.conf.update(result_backend="rpc://", task_queues=[Queue("celery", max_priority=9)])

done = []


@app.task
def total(numbers):
    done.extend(numbers)
    return sum(numbers)


@app.task
def order():
    return done


@app.task(bind=True)
def flaky(self):
    if self.request.retries < 2:
        raise self.retry(countdown=1 if quorum else 0.1)
    return self.request.retries


@app.task(bind=True)
def waited_in(self):
    return [death["queue"] for death in self.request.get("x-death")]


def until(look):
    deadline = time.monotonic() + WAIT
    while not look():
        assert time.monotonic() < deadline, "waited in vain"
        time.sleep(0.1)


def on_classic_queues():
    print("priorities", order.delay().get(WAIT))
    events = set()
    receiver = app.events.Receiver(app.connection(), {"*": lambda event: events.add(event["type"])})
    threading.Thread(target=receiver.capture, daemon=True).start()
    until(lambda: events)
    print("countdown", total.apply_async([[1, 2]], countdown=0.2).get(WAIT))
    until(lambda: "task-succeeded" in events)
    for _ in range(8):
        total.apply_async([[0]], countdown=3600)
    print("behind eight that wait an hour", total.delay([2, 3]).get(WAIT))
    print("scheduled", len(app.control.inspect(timeout=WAIT, limit=1).scheduled()["one@here"]))


def on_quorum_queues():
    until(lambda: total.delay([1]).get(WAIT))
    print("countdown", *waited_in.apply_async(countdown=3).get(WAIT))
    print("chord", chord([total.s([i, i]) for i in range(4)], total.s())().get(WAIT))


if __name__ == "__main__":
    if not quorum:
        total.apply_async([[99]], expires=0.01)
        for priority in 1, 9, 5:
            total.apply_async([[priority]], priority=priority)
    command = [sys.executable, "-B", *"-m celery -A celery_app worker -E -c 1 -n one@here".split()]
    worker = subprocess.Popen(command, cwd=os.path.dirname(__file__), stdout=sys.stderr, start_new_session=True)
    try:
        on_quorum_queues() if quorum else on_classic_queues()
        print("retries", flaky.delay().get(WAIT))
        print("ping", app.control.ping(timeout=WAIT, limit=1))
        app.control.shutdown()
        print("shutdown", worker.wait(WAIT))
    finally:
        if worker.poll() is None:
            os.killpg(worker.pid, signal.SIGKILL)
        results.cleanup()
