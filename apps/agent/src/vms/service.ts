/**
 * The agent's VM service. It manages the processes, consoles and metrics of this node's VMs, and handles the replicas'
 * VM calls. It leaves every decision that the cluster can make to the cluster. See DESIGN.md.
 */

import { join } from 'node:path';
import { listOpenedVolumes } from '@quorate/core/placement/devices';
import { cephUsersCall } from '@quorate/core/storage/rbd';
import { firmwareCalls } from '@quorate/core/vms/firmware';
import { seedCalls } from '@quorate/core/vms/seed-calls';
import type { SignedVm } from '@quorate/core/vms/signed-vm';
import { getOwnedVolumes, type VmSpec } from '@quorate/core/vms/vm';
import { vmCalls, vmStreams } from '@quorate/core/vms/vm-calls';
import { getVmSettings } from '@quorate/core/vms/vm-settings';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { abandonDuringOutage } from '@quorate/kit/outage';
import { readProcessStartTime } from '@quorate/kit/process-info';
import { FILES } from '@quorate/qemu/arguments';
import { queryCephUsers } from '@quorate/qemu/live-storage';
import type { Qmp } from '@quorate/qemu/qmp';
import { connectSocket } from '@quorate/qemu/sockets';
import { omitIfUnchanged } from '../client/copies-digest';
import type { AgentContext, CallContext } from '../context';
import { type FirmwareService, startFirmwareService } from '../firmware/service';
import type { RunningVm } from '../networks/hot-plug';
import { startShutdownBeforeFencing, stopForShutdown } from './cluster-shutdown';
import { applyDesiredState, createConverger } from './converge';
import type { VmContext, VmDeps } from './deps';
import { createSnapshot, deleteSnapshot, resizeDisk } from './disk-operations';
import type { GuestAgent } from './guest-agent';
import { registerLocalCalls } from './local-calls';
import { findPoolOutage, guardVmCalls, requireResponsivePools, startLostPoolFailover } from './lost-pools';
import { ManagedVm } from './managed-vm';
import { pollMigrationVerdict, registerMigrationCalls, settleMigration } from './migration';
import { registerTransferCalls } from './migration-transfer';
import { restartAfterPanic, startHaRetries } from './panic';
import { interruptForForcedStop, pause, reset, resume, start, stop } from './power';
import { reattach } from './reattach';
import { openRecordStore } from './record';
import { createRestoreCopies } from './restore-copy';
import { revertToSnapshot } from './revert';
import { getBusyCpus } from './samples';
import { createSpaceGuard } from './space-guard';
import { startRestartLoop } from './start-order';
import { createStatusReporter } from './status-reporter';
import { acceptSigned, createVmTable, type Fenced, type MaybeFenced, type VmTable } from './table';

type ServiceContext = Pick<
  AgentContext,
  | 'channels'
  | 'dir'
  | 'etcdDir'
  | 'listLinkFaults'
  | 'searchPath'
  | 'logger'
  | 'clock'
  | 'signal'
  | 'closer'
  | 'handle'
  | 'serve'
  | 'callReplica'
>;

/**
 * A VM whose lock is held. `qmp` and `runName` are null if the VM has no process. QEMU runs in `dir`, possibly as
 * another user who can open nothing outside it.
 */
export type LockedVm = {
  readonly spec: VmSpec;
  readonly runName: string | null;
  readonly qmp: Qmp | null;
  readonly guestAgent: GuestAgent | undefined;
  readonly dir: string;
};

export type VmService = {
  /**
   * Runs `work` under a VM's lock. A forced stop aborts the signal that `work` receives. Throws `NOT_FOUND`,
   * `JOB_LEASE_LOST`, `VM_BUSY`, or `POOL_UNUSABLE` if one of the VM's pools is lost.
   */
  readonly use: <T>(
    target: MaybeFenced,
    signal: AbortSignal,
    work: (vm: LockedVm, signal: AbortSignal) => Promise<T>,
  ) => Promise<T>;
  /** Returns the VMs whose processes have a monitor, without waiting for their locks. */
  readonly listRunning: () => RunningVm[];
  readonly firmware: FirmwareService;
  readonly restores: Pick<ReturnType<typeof createRestoreCopies>, 'awaitTurn' | 'copy'>;
};

/**
 * Starts the VM service. Resolves after reattaching to the processes of a previous agent. VMs that were running when
 * the host went down are then started in the background.
 */
export const startVmService = async (agent: ServiceContext, deps: VmDeps): Promise<VmService> => {
  const { logger, clock, signal, callReplica } = agent;
  const records = await openRecordStore(join(agent.dir, 'vms'), logger);
  const vms = new Map<string, ManagedVm>();
  const reporter = createStatusReporter(agent, () =>
    [...vms.values()].flatMap((vm) => (vm.isStored ? [vm.status()] : [])),
  );
  const spaceGuard = createSpaceGuard(agent, deps, () => vms.values());
  const restores = createRestoreCopies(vms);
  let wakeRestarts = (): void => undefined;
  let wakeShutdown = (): void => undefined;
  const context: VmContext = {
    onStatusChange: () => {
      reporter.check();
      spaceGuard.wake();
      restores.wake();
      wakeShutdown();
    },
    onPanic: (id) => restartAfterPanic(vms.get(id)),
    onStoppedForShutdown: () => wakeRestarts(),
    ...deps,
    firmware: await startFirmwareService(agent, deps),
    ...{ logger, clock, signal, callReplica, records, spaceGuard, searchPath: agent.searchPath },
    listLinkFaults: () => agent.listLinkFaults?.() ?? [],
    // The start time of PID 1 is part of the boot ID, because a container restarts without a kernel boot. A simulated
    // host, as in the lab, signals a reboot with the file `boot`.
    boot: `${(await readInitStartTime()) ?? ''}${(await readFileIfExists(join(agent.dir, 'boot'))) ?? ''}`,
    runs: () =>
      [...vms.values()].flatMap(({ activeRun }) =>
        activeRun === null ? [] : [{ ...activeRun.run.spec, name: activeRun.run.name }],
      ),
  };
  for (const record of records.found) vms.set(record.spec.id, new ManagedVm(context, record, true));
  agent.closer.push('vms', () => Promise.all([...vms.values()].map((vm) => vm.detach())));

  const byStartOrder = [...vms.values()].sort((a, b) => a.record.spec.startOrder - b.record.spec.startOrder);
  await Promise.all(byStartOrder.map(reattach));
  if (byStartOrder.length > 0)
    logger.info(
      { running: byStartOrder.filter(({ activeRun }) => activeRun !== null).length, total: byStartOrder.length },
      'reattached to existing VMs',
    );
  spaceGuard.start();
  for (const vm of byStartOrder) vm.reportState();
  for (const vm of byStartOrder) pollMigrationVerdict(vm, 0);

  const table = createVmTable(context, vms, settleMigration);
  wakeRestarts = startRestartLoop(context, table.list);
  wakeShutdown = startShutdownBeforeFencing(context, table);
  startLostPoolFailover(context, table);
  startHaRetries(context, table);
  const guarded = { ...agent, handle: guardVmCalls(agent, table) };
  registerChangeCalls(guarded, table);
  registerReadCalls(agent, table);
  registerLocalCalls(agent, table);
  agent.handle(vmCalls.storeSigned, (input) => storeSignedRecords(table, input.vms));
  registerFirmwareCalls(guarded, context, table);
  agent.handle(vmCalls.converge, createConverger(context, table));
  agent.handle(vmCalls.stopForShutdown, (input, call) => stopForShutdown(table, input, call.signal));
  agent.handle(vmCalls.list, async (input) => reporter.list(input));
  registerMigrationCalls(guarded, context, table);
  registerTransferCalls(guarded, table);
  return {
    use: async (target, callerSignal, work) => {
      requireResponsivePools(table.find(target.id));
      const findOutage = () => findPoolOutage(table.find(target.id));
      return abandonDuringOutage({ clock, signal: callerSignal, findOutage }, (useSignal) =>
        table.change(target, useSignal, ({ record: { spec }, activeRun, dir }, lockSignal) =>
          work(
            {
              spec,
              runName: activeRun?.run.name ?? null,
              qmp: activeRun?.qmp ?? null,
              guestAgent: activeRun?.guestAgent,
              dir,
            },
            lockSignal,
          ),
        ),
      );
    },
    listRunning: () =>
      [...vms.values()].flatMap(({ activeRun, dir }) =>
        activeRun?.qmp
          ? [{ ...activeRun.run, dir, qmp: activeRun.qmp, signal, guestAgent: activeRun.guestAgent?.getReport() }]
          : [],
      ),
    firmware: context.firmware,
    restores,
  };
};

const registerChangeCalls = ({ handle }: ServiceContext, { find, get, change }: VmTable): void => {
  /** Runs a change under the VM's lock, and returns the VM's status afterward. */
  const changeAndGetStatus = (
    input: Fenced,
    call: CallContext,
    work: (vm: ManagedVm, signal: AbortSignal) => Promise<void>,
  ) =>
    change(input, call.signal, async (vm, signal) => {
      await work(vm, signal);
      return vm.status();
    });
  /** Registers a call that cannot succeed while one of the VM's pools is lost. */
  const handleDiskCall: typeof handle = (definition, handler) =>
    handle(definition, async (input, call) => {
      requireResponsivePools(find((input as Fenced).id));
      return handler(input, call);
    });

  handle(vmCalls.define, (input, call) => changeAndGetStatus(input, call, (vm) => vm.save({ spec: input.spec })));
  handle(vmCalls.apply, (input, call) =>
    changeAndGetStatus(input, call, (vm, signal) =>
      applyDesiredState(vm, { spec: input.spec, power: null }, { signal, isPartOfJob: true }),
    ),
  );
  handle(vmCalls.start, (input, call) => changeAndGetStatus(input, call, (vm, signal) => start(vm, input, signal)));
  handle(vmCalls.stop, async (input, call) => {
    if (input.isForced) await interruptForForcedStop(get(input.id), input);
    return changeAndGetStatus(input, call, (vm, signal) => stop(vm, input, signal));
  });
  handle(seedCalls.change, (input, call) =>
    changeAndGetStatus(input, call, async (vm, signal) => {
      await vm.context.updateSeed(input.spec, signal, input.change);
      await vm.save({ spec: input.spec });
    }),
  );
  handleDiskCall(vmCalls.reset, (input, call) => changeAndGetStatus(input, call, reset));
  handleDiskCall(vmCalls.pause, (input, call) => changeAndGetStatus(input, call, pause));
  handle(vmCalls.resume, (input, call) => changeAndGetStatus(input, call, resume));
  handleDiskCall(vmCalls.resizeDisk, (input, call) => changeAndGetStatus(input, call, (vm) => resizeDisk(vm, input)));
  handleDiskCall(vmCalls.revert, (input, call) =>
    changeAndGetStatus(input, call, (vm, signal) => revertToSnapshot(vm, input, signal)),
  );
  handleDiskCall(vmCalls.snapshot, (input, call) =>
    change(input, call.signal, (vm, signal) => createSnapshot(vm, input, { ...call, signal })),
  );
  handleDiskCall(vmCalls.deleteSnapshot, async (input, call) => {
    await change(input, call.signal, (vm) => deleteSnapshot(vm, input.name));
    return {};
  });
  handle(vmCalls.undefine, async (input, call) => {
    if (find(input.id) !== undefined)
      await change(input, call.signal, (vm) =>
        vm.activeRun === null ? vm.undefine() : vm.throwInvalidState('stop the VM first'),
      );
    return {};
  });
};

/** The record of a VM with a migration mark can name volumes that the node will delete if it misses the verdict. */
const storeSignedRecords = async ({ find }: VmTable, received: readonly { id: string; signed: SignedVm }[]) => {
  const skippedIds: string[] = [];
  for (const { id, signed } of received) {
    const vm = find(id);
    if (vm === undefined || vm.record.migration !== null) skippedIds.push(id);
    else {
      acceptSigned(vm, signed);
      await vm.trySave();
    }
  }
  return { skippedIds };
};

const registerFirmwareCalls = ({ handle }: ServiceContext, { firmware }: VmContext, { change }: VmTable): void => {
  handle(firmwareCalls.create, async (input) => {
    await firmware.create(getVmSettings(input).arch, input.volumes);
    return {};
  });
  handle(firmwareCalls.copy, async ({ id, to }, { signal }) => {
    await change({ id, fence: null }, signal, ({ record, dir, activeRun }) =>
      firmware.copy({ spec: record.spec, dir, qmp: activeRun?.qmp ?? null }, to),
    );
    return {};
  });
};

const registerReadCalls = ({ handle, serve }: ServiceContext, { get, list }: VmTable): void => {
  handle(vmCalls.specs, async ({ id, unlessDigest }) => {
    const vms = list()
      .filter(({ record }) => record.spec.id === (id ?? record.spec.id))
      .map((vm) => ({
        spec: vm.record.spec,
        status: vm.status(),
        fence: vm.record.fence,
        signed: vm.record.signed && {
          ...vm.record.signed,
          ...(id === undefined && { content: undefined, formerSignatures: undefined }),
        },
      }));
    return omitIfUnchanged(vms, unlessDigest);
  });
  handle(vmCalls.counters, async () => ({
    vms: list().flatMap(({ activeRun, record }) => {
      const [latest, previous] = activeRun?.samples ?? [];
      return latest === undefined ? [] : [{ ...latest, id: record.spec.id, busyCpus: getBusyCpus(previous, latest) }];
    }),
  }));
  handle(cephUsersCall, async ({ pool }) => {
    const usesPool = (spec: VmSpec): boolean =>
      [...getOwnedVolumes(spec), ...listOpenedVolumes(spec)].some((volume) => volume.pool.name === pool);
    const listUsers = async (vm: ManagedVm): Promise<string[]> => {
      const { activeRun, record } = vm;
      if (activeRun === null || ![record.spec, activeRun.run.spec].some(usesPool)) return [];
      return queryCephUsers(activeRun.qmp ?? vm.throwInvalidState('its process does not respond'));
    };
    return { users: [...new Set((await Promise.all(list().map(listUsers))).flat())] };
  });
  handle(vmCalls.consoleLog, async ({ id, maxBytes }) => ({ text: get(id).serial.tail(maxBytes).toString() }));
  serve(vmStreams.serial, async ({ id }) => get(id).serial.view());
  serve(vmStreams.vnc, async ({ id }) => {
    const vm = get(id);
    return connectSocket(join(vm.dir, FILES.vnc)).catch(() => vm.throwInvalidState('the VNC console is not available'));
  });
};

/**
 * Returns null if this system never shows PID 1. Throws a temporary error such as `EMFILE`, which would otherwise look
 * like a reboot and release the claims of running VMs.
 */
const readInitStartTime = (): Promise<string | null> =>
  readProcessStartTime(1).catch((error: NodeJS.ErrnoException) =>
    ['ENOENT', 'EACCES', 'EPERM'].includes(error.code ?? '') ? null : Promise.reject(error),
  );
