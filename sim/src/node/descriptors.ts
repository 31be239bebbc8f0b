/** Passes descriptors over Unix sockets (SCM_RIGHTS), and replaces the bindings with which `pass-file.ts` does that. */
import { schedule } from '../kernel/world';
import { Socket } from './net';
import { replace, unmodeled } from './unmodeled';

/** A connection, or the path of an open file. The receiving socket emits it as the event `message`. */
export type Descriptor = Socket | string;

const KEEP_ALIVE_MS = 10_000;

export const sendDescriptor = ({ endpoint }: Socket, descriptor: Descriptor, text: string): void => {
  endpoint.send({ message: descriptor });
  endpoint.send(Buffer.from(text));
};

/** Moves a connection to the process at the other end of `channel`. The product always closes its own copy. */
const moveConnection = ({ endpoint }: Socket, channel: Socket): Socket => {
  const moved = new Socket({ process: channel.endpoint.peer?.process }).on('error', () => undefined);
  moved.endpoint.peer = endpoint.peer;
  if (endpoint.peer !== null) endpoint.peer.peer = moved.endpoint;
  endpoint.peer = null;
  moved.release();
  return moved.setKeepAlive(true, KEEP_ALIVE_MS);
};

class Pipe {
  /** The constructor of `Socket` sets this. */
  socket!: Socket;

  writeUtf8String(request: { oncomplete: (status: number) => void }, text: string, handle?: { socket: Socket }): 0 {
    if (handle === undefined) throw unmodeled('passing a listening socket');
    sendDescriptor(this.socket, moveConnection(handle.socket, this.socket), text);
    schedule(0, () => request.oncomplete(0));
    return 0;
  }
}

export const installDescriptorPassing = (): void =>
  replace(process, { binding: () => ({ Pipe, WriteWrap: Object, constants: {} }) });
