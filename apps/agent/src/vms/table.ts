/** The machines that a node keeps, by id, and the way into the turn of each. */
import type { VmSpec } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import { Machine } from './machine';
import type { Surroundings } from './needs';

export type Fenced = { readonly id: string; readonly fence: string };
/** Null: for what only reads the machine, and must not overtake a job that changes it. */
export type MaybeFenced = { readonly id: string; readonly fence: string | null };
export type Table = ReturnType<typeof createTable>;

/** `settle`: asks what came of the move that a machine is marked for. */
export const createTable = (
  around: Surroundings,
  machines: Map<string, Machine>,
  settle: (machine: Machine, signal: AbortSignal) => Promise<void>,
) => {
  const unknown = (id: string): AppError =>
    new AppError('NOT_FOUND', { message: `VM ${id} does not exist on this node` });
  const find = (id: string): Machine | undefined => (machines.get(id)?.isKept === true ? machines.get(id) : undefined);
  const get = (id: string): Machine => {
    const machine = find(id);
    if (machine === undefined) throw unknown(id);
    return machine;
  };
  /** With a spec the machine need not be known yet. */
  const change = async <T>(
    { id, fence, spec }: MaybeFenced & { readonly spec?: VmSpec },
    signal: AbortSignal,
    work: (machine: Machine, signal: AbortSignal) => Promise<T>,
  ) => {
    if (spec !== undefined && spec.id !== id)
      throw new AppError('INTERNAL', {
        message: `the specification of VM ${spec.name} does not match the VM ID ${id}`,
      });
    const known = find(id);
    if (known?.record.move) await settle(known, signal).catch(() => undefined);
    if (spec !== undefined && !machines.has(id)) {
      const stopped = {
        state: 'stopped',
        since: new Date(around.clock.now()).toISOString(),
        detail: null,
        isNews: false,
      } as const;
      machines.set(
        id,
        new Machine(
          around,
          { v: 1, spec, fence: around.records.fenceOf(id), run: null, ...stopped, move: null },
          false,
        ),
      );
    }
    const machine = machines.get(id);
    if (machine === undefined) throw unknown(id);
    try {
      return await machine.inTurn(fence, signal, (mine) => {
        if (spec === undefined && !machine.isKept) throw unknown(id);
        if (machine.record.move !== null)
          throw new AppError('VM_BUSY', {
            message: `the migration of VM ${machine.record.spec.name} has not finished yet`,
            data: { isFinal: false },
          });
        return work(machine, mine);
      });
    } finally {
      if (!machine.isKept && machine.isIdle) machines.delete(id);
    }
  };
  return { find, get, change, kept: (): Machine[] => [...machines.values()].filter(({ isKept }) => isKept) };
};
