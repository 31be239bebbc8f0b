/** The way to the consoles of machines, and how many may look through this replica. It never reads what passes, and keeps nothing. */
import type { Duplex } from 'node:stream';
import type { NodeLinks } from '@quorate/agent/client/links';
import type { VmConsoleInput } from '@quorate/core/api/vm-console';
import { vmStreams } from '@quorate/core/compute/vm-calls';
import { AppError } from '@quorate/core/errors/app-error';
import type { Here } from '../../../platform/context';
import { createVmsStore } from '../vms/store';

export const VIEWERS_OF_ONE = 16;
const VIEWERS_OF_ALL = 256;

type Machine = { readonly id: string; readonly name: string; readonly node: string };

export type Consoles = {
  /** Throws NOT_FOUND, and why it could not be opened now: CLONE_SUSPENDED, NODE_UNREACHABLE, RATE_LIMITED. */
  readonly find: (name: string, signal: AbortSignal) => Promise<Machine>;
  /** Ends with the signal. Throws the same, and what the node refuses with. */
  readonly open: (machine: Machine, kind: VmConsoleInput['kind'], signal: AbortSignal) => Promise<Duplex>;
};

export const openConsolesRoom = (
  { etcd, gate }: Pick<Here, 'etcd' | 'gate'>,
  links: Pick<NodeLinks, 'linked' | 'open'>,
): Consoles => {
  const store = createVmsStore(etcd);
  return createConsoles({
    links,
    machine: async (name, signal) => {
      const row = (await store.get(name, gate.pass(signal)))?.value;
      return row === undefined ? null : { id: row.spec.id, name, node: row.node };
    },
  });
};

type ConsolesDeps = {
  readonly links: Pick<NodeLinks, 'linked' | 'open'>;
  readonly machine: (name: string, signal: AbortSignal) => Promise<Machine | null>;
};

export const createConsoles = ({ links, machine }: ConsolesDeps): Consoles => {
  const viewers = new Set<{ readonly id: string }>();
  const requireSeat = ({ id, name }: Machine): void => {
    const isCrowded = [...viewers].filter((one) => one.id === id).length >= VIEWERS_OF_ONE;
    if (!isCrowded && viewers.size < VIEWERS_OF_ALL) return;
    const message = isCrowded
      ? `this replica has reached the limit of ${VIEWERS_OF_ONE} open consoles for VM ${name}`
      : `this replica has reached the limit of ${VIEWERS_OF_ALL} open VM consoles`;
    throw new AppError('RATE_LIMITED', { message, hint: 'Close a console, or connect through another replica.' });
  };
  return {
    find: async (name, signal) => {
      const found = await machine(name, signal);
      if (found === null)
        throw new AppError('NOT_FOUND', {
          message: `VM ${name} does not exist`,
          hint: 'Run "quorate vm list" to list the VMs.',
        });
      if (!links.linked().includes(found.node))
        throw new AppError('NODE_UNREACHABLE', {
          message: `node ${found.node}, which hosts VM ${name}, is not responding`,
        });
      requireSeat(found);
      return found;
    },
    open: async (found, kind, signal) => {
      requireSeat(found);
      const seat = { id: found.id };
      viewers.add(seat);
      try {
        const stream = await links.open(
          { node: found.node, stream: kind === 'vnc' ? vmStreams.screen : vmStreams.serial },
          seat,
          signal,
        );
        if (stream.destroyed) viewers.delete(seat);
        return stream.on('error', () => undefined).once('close', () => viewers.delete(seat));
      } catch (error) {
        viewers.delete(seat);
        throw error;
      }
    },
  };
};
