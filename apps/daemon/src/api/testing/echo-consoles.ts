import { Duplex } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import { createConsoles } from '../../modules/vms/consoles/service';

/**
 * Creates the console service for guests that print a login prompt and echo their input. Every name is a VM with that
 * ID, except that `nobody` does not exist, `far` is on an unreachable node, and `stopped` does not run. `opened` has
 * the guest's side of each console.
 */
export const createEchoConsoles = () => {
  const opened: Duplex[] = [];
  const consoles = createConsoles({
    findVm: async (name) => (name === 'nobody' ? null : { id: name, name, node: name === 'far' ? 'n9' : 'n1' }),
    links: {
      connectedNodes: () => ['n1'],
      open: async (_target, input, signal) => {
        const { id } = input as { readonly id: string };
        if (id === 'stopped') throw new AppError('VM_STATE', { message: 'the VM is not running' });
        const guest: Duplex = new Duplex({
          read: () => undefined,
          write: (bytes: Buffer, _encoding, done) => {
            guest.push(bytes);
            done();
          },
        });
        guest.push(`${id} login: `);
        signal.addEventListener('abort', () => guest.destroy(), { once: true });
        opened.push(guest);
        return guest;
      },
    },
  });
  return { ...consoles, opened };
};
