/** Turns a message port into a byte stream, for both sides of the repository thread. */
import { Duplex } from 'node:stream';
import type { MessagePort } from 'node:worker_threads';

/** The stream has no flow control, which the wire protocol provides. Destroying either end destroys both. */
export const createPortStream = (port: MessagePort): Duplex => {
  const stream = new Duplex({
    read: () => undefined,
    write: (chunk: Buffer, _encoding, done) => {
      // A message would contain the whole buffer of which the chunk is a slice.
      const copy = new Uint8Array(chunk);
      port.postMessage(copy, [copy.buffer]);
      done();
    },
    destroy: (error, done) => {
      port.close();
      done(error);
    },
  });
  port.on('message', ({ buffer }: Uint8Array) => stream.push(Buffer.from(buffer)));
  port.on('close', () => stream.destroy());
  return stream;
};
