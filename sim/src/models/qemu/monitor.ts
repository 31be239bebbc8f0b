/** A QMP monitor. It serves one client at a time, and further clients wait without a greeting. */
import type { Descriptor } from '../../node/descriptors';
import type { Socket } from '../../node/net';
import { unmodeled } from '../../node/unmodeled';
import { describeFailure, QemuError } from './images';
import type { Vm } from './vm';

export type Monitor = {
  /** The descriptor that came with the current command. */
  received: Descriptor | null;
  /** The sockets that `getfd` has named. */
  readonly sockets: Map<string, Socket>;
};

/** The commands by their name. A command without a result returns undefined. A promise delays later commands. */
export type Commands = Readonly<Record<string, (args: never, monitor: Monitor) => unknown>>;

export const VERSION = { qemu: { major: 7, minor: 2, micro: 22 } };

/** Calls `onLine` for each line that arrives. */
export const readLines = (socket: Socket, onLine: (line: string) => void): void => {
  let rest = '';
  socket.on('data', (chunk: Buffer) => {
    const lines = `${rest}${chunk}`.split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) onLine(line);
  });
};

/** Returns the function that accepts a client. */
export const createMonitor = (vm: Vm, commands: Commands): ((socket: Socket) => void) => {
  const monitor: Monitor = { received: null, sockets: new Map() };
  const execute = async (name: string, args: unknown): Promise<object> => {
    const command = commands[name];
    try {
      if (command === undefined) throw new QemuError(unmodeled(`the QMP command ${name}`).message);
      return { return: (await command(args as never, monitor)) ?? {} };
    } catch (error) {
      return { error: { class: 'GenericError', desc: describeFailure(error) } };
    }
  };
  let queue = Promise.resolve();
  const serve = (socket: Socket, descriptors: Descriptor[]): void => {
    const send = (message: object): void => void (socket.writable && socket.write(`${JSON.stringify(message)}\r\n`));
    const onEvent = (event: string, data?: object): void => send({ event, data });
    socket.once('close', () => vm.listeners.delete(onEvent));
    send({ QMP: { version: VERSION, capabilities: ['oob'] } });
    readLines(socket, (line) => {
      const { id, arguments: args = {}, execute: name, 'exec-oob': urgentName } = JSON.parse(line);
      const received = name === 'qmp_capabilities' ? null : (descriptors.shift() ?? null);
      const respond = async (): Promise<void> => {
        monitor.received = received;
        if (name === 'qmp_capabilities' && !socket.destroyed) vm.listeners.add(onEvent);
        send({ id, ...(name === 'qmp_capabilities' ? { return: {} } : await execute(name ?? urgentName, args)) });
      };
      if (name === undefined) void respond();
      else queue = queue.then(respond);
    });
  };
  let previous: Promise<unknown> = Promise.resolve();
  return (socket) => {
    const descriptors: Descriptor[] = [];
    socket.on('error', () => undefined).on('message', (descriptor: Descriptor) => descriptors.push(descriptor));
    const closed = new Promise((resolve) => socket.once('close', resolve));
    previous = previous.then(() => (socket.destroyed ? undefined : serve(socket, descriptors))).then(() => closed);
  };
};
