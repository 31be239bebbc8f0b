/**
 * Replaces the client of `node:http2`, whose native code runs outside the simulated clock. The replacement multiplexes
 * streams over one connection as HTTP/2 does, but with simpler frames and no flow control. Only etcd's model serves it.
 */
import { EventEmitter } from 'node:events';
import http2 from 'node:http2';
import { Duplex } from 'node:stream';
import { connectTls } from './tls';
import { replaceAll } from './unmodeled';

export type Headers = Readonly<Record<string, string | undefined>>;

export const FRAME = { headers: 0, data: 1, end: 2, reset: 3, ping: 4, pong: 5 } as const;
export type Frame = { readonly type: number; readonly streamId: number; readonly payload: Buffer };

const PREFIX_BYTES = 9;
const EMPTY = Buffer.alloc(0);

/** Sends a frame. The frames of one turn of the event loop become one packet. */
export const writeFrame = (
  socket: Duplex,
  { type, streamId }: Omit<Frame, 'payload'>,
  content: Uint8Array | Headers = EMPTY,
): void => {
  if (!socket.writable) return;
  const payload = content instanceof Uint8Array ? content : Buffer.from(JSON.stringify(content));
  const frame = Buffer.allocUnsafe(PREFIX_BYTES + payload.length);
  frame[0] = type;
  frame.writeUInt32BE(streamId, 1);
  frame.writeUInt32BE(payload.length, 5);
  frame.set(payload, PREFIX_BYTES);
  if (socket.writableCorked === 0) {
    socket.cork();
    process.nextTick(() => socket.uncork());
  }
  socket.write(frame);
};

export const readFrames = (socket: Duplex, onFrame: (frame: Frame) => void): void => {
  let rest: Buffer = EMPTY;
  socket.on('data', (chunk: Buffer) => {
    rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
    while (rest.length >= PREFIX_BYTES && rest.length >= PREFIX_BYTES + rest.readUInt32BE(5)) {
      const frame = rest.subarray(0, PREFIX_BYTES + rest.readUInt32BE(5));
      rest = rest.subarray(frame.length);
      onFrame({ type: frame.readUInt8(0), streamId: frame.readUInt32BE(1), payload: frame.subarray(PREFIX_BYTES) });
    }
  });
};

class ClientStream extends Duplex {
  /** Undefined until the request was sent. */
  id: number | undefined;
  isFinished = false;
  readonly #send: (type: number, content?: Uint8Array | Headers) => void;

  constructor(send: (type: number, content?: Uint8Array | Headers) => void) {
    super({ allowHalfOpen: false });
    this.#send = send;
  }

  get pending(): boolean {
    return this.id === undefined;
  }

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    const send = (): void => {
      this.#send(FRAME.data, chunk);
      done();
    };
    if (this.pending) this.once('ready', send);
    else send();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    if (!this.pending && !this.isFinished) this.#send(FRAME.reset);
    done(error);
  }
}

class ClientSession extends EventEmitter {
  connecting = true;
  destroyed = false;
  readonly closed = false;
  readonly #socket: Duplex;
  readonly #streams = new Map<number, ClientStream>();
  readonly #pings: ((error: Error | null) => void)[] = [];
  #nextStreamId = 1;

  constructor(socket: Duplex & { readonly connecting?: boolean; readonly encrypted?: boolean }) {
    super();
    this.#socket = socket;
    const onConnect = (): void => {
      this.connecting = false;
      this.emit('connect');
    };
    if (socket.connecting) socket.once(socket.encrypted ? 'secureConnect' : 'connect', onConnect);
    else process.nextTick(onConnect);
    socket.on('error', (error) => this.destroy(error)).once('close', () => this.destroy());
    readFrames(socket, (frame) => this.#receive(frame));
  }

  request(headers: Headers): ClientStream {
    const streamId = this.#nextStreamId++;
    const stream = new ClientStream((type, content) => writeFrame(this.#socket, { type, streamId }, content));
    this.#streams.set(
      streamId,
      stream.once('close', () => this.#streams.delete(streamId)),
    );
    const start = (): void => {
      if (stream.destroyed) return;
      stream.id = streamId;
      writeFrame(this.#socket, { type: FRAME.headers, streamId }, headers);
      stream.emit('ready');
    };
    if (this.connecting) this.once('connect', start);
    else start();
    return stream;
  }

  ping(onPong: (error: Error | null) => void): boolean {
    this.#pings.push(onPong);
    writeFrame(this.#socket, { type: FRAME.ping, streamId: 0 });
    return true;
  }

  destroy(error?: Error): void {
    if (this.destroyed) return;
    this.destroyed = true;
    this.#socket.destroy();
    for (const stream of this.#streams.values()) if (!stream.isFinished) stream.destroy(error);
    for (const onPong of this.#pings.splice(0)) onPong(new Error('the ping was canceled'));
  }

  setLocalWindowSize(): void {}

  ref(): void {}

  unref(): void {}

  #receive({ type, streamId, payload }: Frame): void {
    if (type === FRAME.pong) this.#pings.shift()?.(null);
    const stream = this.#streams.get(streamId);
    if (stream === undefined || stream.destroyed) return;
    if (type === FRAME.data) stream.push(payload);
    if (type !== FRAME.end) return;
    stream.isFinished = true;
    stream.emit('trailers', JSON.parse(payload.toString()));
    stream.push(null);
  }
}

const connect = (origin: string, options: { readonly createConnection?: () => Duplex }): ClientSession => {
  const { hostname: host, port } = new URL(origin);
  return new ClientSession(options.createConnection?.() ?? connectTls({ ...options, host, port }));
};

export const installHttp2 = (): void => replaceAll('http2', http2, { connect });
