/** Fake VM consoles. The serial console prints a login prompt and echoes its input, and VNC shows a solid color. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { Duplex } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import { type Consoles, createConsoles } from '../../modules/vms/consoles/service';

export type FakeConsoles = Consoles & {
  /** The guest side of each opened console, oldest first. */
  readonly opened: readonly Duplex[];
};

/**
 * Creates the real consoles service on fake VMs. Every name is a VM on node n1, with three exceptions: `nobody` does
 * not exist, `far` is on an unreachable node, and `firmware` has no VNC console. A tunnel leads to a loopback port.
 *
 * @param findId - Returns the ID of a VM that another fake has. Any other VM has its name as its ID.
 */
export const fakeConsoles = (findId?: (name: string) => Promise<string | undefined>): FakeConsoles => {
  const opened: Duplex[] = [];
  const namesById = new Map<string, string>();
  const consoles = createConsoles({
    findVm: async (name) => {
      const id = (await findId?.(name)) ?? name;
      namesById.set(id, name);
      return name === 'nobody' ? null : { id, name, node: name === 'far' ? 'n9' : 'n1' };
    },
    links: {
      connectedNodes: () => ['n1'],
      open: async ({ stream }, input, signal) => {
        const { id, port } = input as { readonly id: string; readonly port?: number };
        if (port !== undefined) {
          const socket = connect({ host: '127.0.0.1', port, allowHalfOpen: true, signal });
          await once(socket, 'connect').catch(() => {
            throw new AppError('VM_STATE', { message: `the guest does not listen on port ${port}` });
          });
          return socket;
        }
        const name = namesById.get(id) ?? id;
        if (stream.name === 'vm.screen' && name === 'firmware')
          throw new AppError('VM_STATE', { message: 'the VM is not running' });
        const guest = stream.name === 'vm.serial' ? createSerialStream(name) : createVncStream();
        signal.addEventListener('abort', () => guest.destroy(), { once: true });
        opened.push(guest);
        return guest;
      },
    },
  });
  return { ...consoles, opened };
};

const createGuestStream = (greeting: string, respond: (bytes: Buffer) => Buffer | null): Duplex => {
  const guest = new Duplex({
    read: () => undefined,
    write: (bytes: Buffer, _encoding, done) => {
      const response = respond(bytes);
      if (response !== null) guest.push(response);
      done();
    },
  });
  guest.push(greeting);
  return guest;
};

const createSerialStream = (name: string): Duplex =>
  createGuestStream(
    `[  \u001b[32mOK\u001b[0m  ] Reached target \u001b[1mMulti-User System\u001b[0m.\r\n\r\n${name} login: `,
    (bytes) => Buffer.from(bytes.toString('latin1').replaceAll('\r', '\r\n'), 'latin1'),
  );

/** Simulates an RFB 3.8 server without authentication. It sends a 640x400 screen as one RRE-encoded rectangle. */
const createVncStream = (): Duplex => {
  const size = '02800190';
  const steps = [
    '0101',
    '00000000',
    `${size}2018000100ff00ff00ff10080000000000000000`,
    `0000000100000000${size}00000002000000001c3a5e00`,
  ];
  return createGuestStream('RFB 003.008\n', () =>
    steps.length === 0 ? null : Buffer.from(steps.shift() ?? '', 'hex'),
  );
};
