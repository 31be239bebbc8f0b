/** The machines of a node: their processes, consoles and figures. It decides nothing that the cluster could; see DESIGN.md. */
import { join } from 'node:path';
import type { VmSpec } from '@quorate/core/compute/vm';
import { vmCalls, vmStreams } from '@quorate/core/compute/vm-calls';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { processStartTime } from '@quorate/kit/process-info';
import { diskNode, FILES } from '@quorate/qemu/arguments';
import { memoryBytesOf } from '@quorate/qemu/process';
import type { Qmp } from '@quorate/qemu/qmp';
import { connectSocket } from '@quorate/qemu/sockets';
import type { AgentHere, Run } from '../here';
import { Machine } from './machine';
import { handleMoves, keepAsking, settle } from './moves';
import type { MachineNeeds, Surroundings } from './needs';
import { adopt, pause, reset, resume, start, startAllAgain, stop } from './power';
import { openRecords } from './record';
import { deleteSnapshot, grow, revert, snapshot } from './snapshots';
import { createTable, type Fenced, type MaybeFenced, type Table } from './table';

type Here = Pick<AgentHere, 'dir' | 'logger' | 'clock' | 'signal' | 'closer' | 'handle' | 'serve' | 'ask'>;

/** A machine while nothing else changes it. `qmp` null: it has no process. QEMU runs in `dir`, and may be another user who can open nothing else. */
export type HeldMachine = {
  readonly spec: VmSpec;
  readonly runName: string | null;
  readonly qmp: Qmp | null;
  readonly diskNodes: readonly string[];
  readonly dir: string;
};

export type Machines = {
  /** Runs `work` in the turn of a machine; a stop by force aborts its signal. Throws NOT_FOUND, JOB_LEASE_LOST. */
  readonly use: <T>(
    which: MaybeFenced,
    signal: AbortSignal,
    work: (machine: HeldMachine, signal: AbortSignal) => Promise<T>,
  ) => Promise<T>;
  /** Of all that the node keeps. */
  readonly specs: () => readonly VmSpec[];
};

/** Resolves when the processes of an earlier agent are adopted; what ran before the host went down starts after that. */
export const openMachines = async (here: Here, needs: MachineNeeds): Promise<Machines> => {
  const { logger, clock, signal, ask } = here;
  const records = await openRecords(join(here.dir, 'machines'), logger);
  const machines = new Map<string, Machine>();
  const around: Surroundings = {
    ...needs,
    ...{ logger, clock, signal, ask, records },
    // The first process as well as the kernel: a container boots without that. Whoever only plays a host, as the lab does, tells of a boot in a file.
    boot: `${(await processStartTime(1)) ?? ''}${(await readFileIfExists(join(here.dir, 'boot'))) ?? ''}`,
    runs: () =>
      [...machines.values()].flatMap(({ live }) =>
        live === null ? [] : [{ name: live.run.name, startOrder: live.run.spec.startOrder }],
      ),
  };
  for (const record of records.found) machines.set(record.spec.id, new Machine(around, record, true));
  here.closer.push('machines', () => Promise.all([...machines.values()].map((machine) => machine.leave())));

  const all = [...machines.values()].sort((one, other) => one.record.spec.startOrder - other.record.spec.startOrder);
  const isDue = await Promise.all(all.map(adopt));
  if (all.length > 0)
    logger.info(
      { running: all.filter(({ live }) => live !== null).length, total: all.length },
      'reattached to existing VMs',
    );
  for (const machine of all) machine.tell();
  for (const machine of all) keepAsking(machine, 0);
  const due = all.filter((_, index) => isDue[index]);
  void startAllAgain(around, due).catch(() => undefined);

  const table = createTable(around, machines, settle);
  handleChanges(here, table);
  handleLooks(here, table);
  handleMoves(here, around, table);
  return {
    use: (which, outer, work) =>
      table.change(which, outer, ({ record: { spec }, live, dir }, mine) =>
        work(
          {
            spec,
            runName: live?.run.name ?? null,
            qmp: live?.qmp ?? null,
            diskNodes: spec.disks.map((_, index) => diskNode(index)),
            dir,
          },
          mine,
        ),
      ),
    specs: () => table.kept().map(({ record }) => record.spec),
  };
};

const handleChanges = ({ handle }: Here, { find, get, change }: Table): void => {
  /** Answers with the status after it. */
  const changing = (input: Fenced, run: Run, work: (machine: Machine, signal: AbortSignal) => Promise<void>) =>
    change(input, run.signal, async (machine, signal) => {
      await work(machine, signal);
      return machine.status();
    });

  handle(vmCalls.define, (input, run) => changing(input, run, (machine) => machine.save({ spec: input.spec })));
  handle(vmCalls.start, (input, run) => changing(input, run, (machine, signal) => start(machine, input.spec, signal)));
  handle(vmCalls.stop, async (input, run) => {
    if (input.isForced) {
      const machine = get(input.id);
      machine.admit(input.fence);
      machine.interrupt('was powered off');
      const { move } = machine.record;
      if (move !== null) machine.record = { ...machine.record, move: { ...move, isRunning: false } };
      // Out of turn: what has the turn may wait for a QEMU that never answers.
      if (input.waitMs === 0) await machine.end({ state: 'stopped' });
    }
    return changing(input, run, (machine, signal) => stop(machine, input, signal));
  });
  handle(vmCalls.reset, (input, run) => changing(input, run, reset));
  handle(vmCalls.pause, (input, run) => changing(input, run, pause));
  handle(vmCalls.resume, (input, run) => changing(input, run, resume));
  handle(vmCalls.grow, (input, run) => changing(input, run, (machine) => grow(machine, input)));
  handle(vmCalls.revert, (input, run) => changing(input, run, (machine, signal) => revert(machine, input, signal)));
  handle(vmCalls.snapshot, (input, run) =>
    change(input, run.signal, (machine, signal) => snapshot(machine, input.name, signal)),
  );
  handle(vmCalls.deleteSnapshot, async (input, run) => {
    await change(input, run.signal, (machine) => deleteSnapshot(machine, input.name));
    return {};
  });
  handle(vmCalls.undefine, async (input, run) => {
    if (find(input.id) !== undefined)
      await change(input, run.signal, (machine) =>
        machine.live === null ? machine.forget() : machine.refuse('stop the VM first'),
      );
    return {};
  });
};

const handleLooks = ({ handle, serve }: Here, { get, kept }: Table): void => {
  handle(vmCalls.list, async () => ({ vms: kept().map((machine) => machine.status()) }));
  handle(vmCalls.specs, async ({ id }) => ({
    vms: kept()
      .filter(({ record }) => record.spec.id === (id ?? record.spec.id))
      .map((machine) => ({
        spec: machine.record.spec,
        status: machine.status(),
        fence: machine.record.fence,
        processMemoryBytes: machine.live === null ? undefined : memoryBytesOf(machine.live.process),
      })),
  }));
  handle(vmCalls.samples, async ({ id }) => ({ samples: get(id).live?.samples.last() ?? [] }));
  handle(vmCalls.counters, async () => ({
    vms: kept().flatMap(
      ({ live, record }) => live?.samples.last(1).map((sample) => ({ ...sample, id: record.spec.id })) ?? [],
    ),
  }));
  handle(vmCalls.consoleLog, async ({ id, maxBytes }) => ({ text: get(id).serial.tail(maxBytes).toString() }));
  serve(vmStreams.serial, async ({ id }) => get(id).serial.view());
  serve(vmStreams.screen, async ({ id }) => {
    const machine = get(id);
    return connectSocket(join(machine.dir, FILES.screen)).catch(() =>
      machine.refuse('the VNC console is not available'),
    );
  });
};
