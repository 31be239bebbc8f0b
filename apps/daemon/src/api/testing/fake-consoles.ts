/** Consoles without machines: the serial one greets, and repeats what is typed; the screen is one colour. */
import { Duplex } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import { type Consoles, createConsoles } from '../../modules/compute/consoles/service';

export type FakeConsoles = Consoles & { /** The guests' ends, oldest first. */ readonly opened: readonly Duplex[] };

/** Every name is a machine on n1, but `nobody`, which is none, and `far`, whose node is away. `firmware` has no screen. */
export const fakeConsoles = (): FakeConsoles => {
  const opened: Duplex[] = [];
  const consoles = createConsoles({
    machine: async (name) => (name === 'nobody' ? null : { id: name, name, node: name === 'far' ? 'n9' : 'n1' }),
    links: {
      linked: () => ['n1'],
      open: async ({ stream }, input, signal) => {
        const { id } = input as { readonly id: string };
        if (stream.name === 'vm.screen' && id === 'firmware')
          throw new AppError('VM_STATE', { message: 'the VM is not running' });
        const guest = stream.name === 'vm.serial' ? serial(id) : screen();
        signal.addEventListener('abort', () => guest.destroy(), { once: true });
        opened.push(guest);
        return guest;
      },
    },
  });
  return { ...consoles, opened };
};

const answering = (greeting: string, answer: (bytes: Buffer) => Buffer | null): Duplex => {
  const guest = new Duplex({
    read: () => undefined,
    write: (bytes: Buffer, _encoding, done) => {
      const said = answer(bytes);
      if (said !== null) guest.push(said);
      done();
    },
  });
  guest.push(greeting);
  return guest;
};

const serial = (name: string): Duplex =>
  answering(
    `[  \u001b[32mOK\u001b[0m  ] Reached target \u001b[1mMulti-User System\u001b[0m.\r\n\r\n${name} login: `,
    (bytes) => Buffer.from(bytes.toString('latin1').replaceAll('\r', '\r\n'), 'latin1'),
  );

/** RFB 3.8 without a password, 640 by 400, and one rectangle in RRE. */
const screen = (): Duplex => {
  const size = '02800190';
  const steps = [
    '0101',
    '00000000',
    `${size}2018000100ff00ff00ff10080000000000000000`,
    `0000000100000000${size}00000002000000001c3a5e00`,
  ];
  return answering('RFB 003.008\n', () => (steps.length === 0 ? null : Buffer.from(steps.shift() ?? '', 'hex')));
};
