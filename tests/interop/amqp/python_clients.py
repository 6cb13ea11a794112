"""python_clients.py PORT: aio-pika and aioamqp as their documentation uses them."""
import asyncio
import sys

import aio_pika
import aioamqp
from aio_pika.patterns import RPC

PORT = int(sys.argv[1])


async def multiply(*, x, y):
    return x * y


async def main():
    async with await aio_pika.connect_robust(f"amqp://guest:guest@127.0.0.1:{PORT}/") as connection:
        # The pattern declares a headers exchange for calls that expire.
        rpc = await RPC.create(await connection.channel())
        await rpc.register("multiply", multiply, auto_delete=True)
        print("aio-pika rpc", await rpc.proxy.multiply(x=6, y=7))
        channel = await connection.channel(publisher_confirms=False)
        await channel.declare_queue("between", durable=True)
        async with channel.transaction():
            await channel.default_exchange.publish(aio_pika.Message(b"committed"), "between")
    transport, protocol = await aioamqp.connect("127.0.0.1", PORT)
    got = await (await protocol.channel()).basic_get("between", no_ack=True)
    print("aioamqp", got["message"].decode())
    await protocol.close()
    transport.close()


asyncio.run(main())
