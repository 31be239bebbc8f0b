/** Runs `quorate vm list`, `console` and `stop` through the node agent of this host, when the cluster is unavailable. */

import { Duplex } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import { toFullName } from '@quorate/core/resources/names';
import { formatBytes } from '@quorate/core/text/format';
import { type LocalVm, localVmCalls } from '@quorate/core/vms/local-calls';
import { hasProcess } from '@quorate/core/vms/vm';
import { parseMessage, type Wire } from '@quorate/kit/wire';
import { findReasonForLocalAgent, withLocalAgent } from '../local-agent';
import type { Session } from '../session';
import type { ConsoleHandlers } from '../transport/console';
import { type Column, formatTable } from '../view/table';
import { printResult } from './command';
import type { LocalOption } from './local-read';

export const LOCAL_AGENT_OPTION = [
  '--local',
  "use only this host's node agent, as root; this is automatic if the host has no quorum or runs no replica",
] as const;

const COLUMNS: readonly Column<LocalVm>[] = [
  { title: 'NAME', cell: ({ name }) => name },
  { title: 'STATE', cell: ({ state }) => state },
  { title: 'HA', cell: ({ ha }) => (ha ? 'yes' : 'no') },
  { title: 'CPUS', cell: ({ cpus }) => String(cpus), align: 'right' },
  { title: 'MEMORY', cell: ({ memoryBytes }) => formatBytes(memoryBytes), align: 'right' },
  { title: 'DETAIL', cell: ({ detail }) => detail ?? '' },
];

/**
 * Returns true if the command must use this host's agent, and then says so on standard error.
 *
 * @param command - The command line to suggest instead, without `--local`.
 * @param options - `needsCluster` means that the command has an option that the agent cannot serve.
 * @throws AppError `NO_QUORUM` or `DAEMON_UNREACHABLE` for such an option, and for JSON or YAML without `--local`. A
 *   script must not mistake the VMs of one host for those of the cluster.
 */
export const usesLocalAgent = async (
  session: Session,
  command: string,
  { local, needsCluster = false }: LocalOption & { readonly needsCluster?: boolean },
): Promise<boolean> => {
  if (local && needsCluster)
    throw new AppError('INVALID_INPUT', { message: '--local cannot be combined with options that need the cluster' });
  if (local) return true;
  const reason = await findReasonForLocalAgent(session);
  if (reason === null) return false;
  if (needsCluster || session.isJson)
    throw new AppError(reason.code, {
      message: reason.message,
      hint: `To use only the VMs of this host, run "quorate ${command} --local".`,
    });
  session.terminal.err(`Warning: ${reason.message}, so this command uses only the node agent of this host.\n`);
  return true;
};

const getProject = ({ options, env }: Session): string | undefined =>
  options.project ?? (env.QUORATE_PROJECT || undefined);

const fetchVms = async ({ signal }: Session, wire: Wire): Promise<readonly LocalVm[]> => {
  const { name, output } = localVmCalls.list;
  const { vms } = parseMessage(output, await wire.request({ name, input: {} }, { signal }), "the agent's response");
  return vms.toSorted((a, b) => a.name.localeCompare(b.name));
};

const findVm = async (session: Session, wire: Wire, name: string): Promise<LocalVm> => {
  const fullName = toFullName(name, getProject(session) ?? 'default');
  const found = (await fetchVms(session, wire)).filter((vm) => vm.name === fullName);
  // The host may still have a deleted VM of the same name.
  const vm = found.find(({ state }) => hasProcess(state)) ?? found[0];
  if (vm !== undefined) return vm;
  throw new AppError('NOT_FOUND', {
    message: `VM ${fullName} is not on this host`,
    hint: 'Run "quorate vm list --local" to see the VMs of this host.',
  });
};

export const listLocalVms = async (session: Session): Promise<void> => {
  const items = await withLocalAgent(session, (wire) => fetchVms(session, wire));
  printResult(session, { scope: 'host', items }, () =>
    items.length === 0
      ? 'This host has no VMs. The VMs of other hosts are not shown.\n'
      : `${formatTable(COLUMNS, items, session.terminal)}\nOnly the VMs of this host are shown.\n`,
  );
};

/** Waits until the VM is off. Throws `NOT_FOUND`, `VM_SHUTDOWN_TIMEOUT`, `VM_STATE` or `VM_BUSY`. */
export const stopLocalVm = (
  session: Session,
  name: string,
  options: { readonly waitMs: number; readonly isForced: boolean },
): Promise<void> =>
  withLocalAgent(session, async (wire) => {
    const { id, ha } = await findVm(session, wire, name);
    await wire.request({ name: localVmCalls.stop.name, input: { id, ...options } }, { signal: session.signal });
    const caveat = ha ? ' If the other hosts have a quorum and cannot reach this host, HA restarts the VM there.' : '';
    printResult(
      session,
      { scope: 'host', name },
      () =>
        `VM ${name} is stopped on this host. The cluster records that as soon as it can, and leaves it off.${caveat}\n`,
    );
  });

/** Connects to the serial console until the signal aborts. Throws `NODE_UNREACHABLE` if the agent stops. */
export const attachLocalConsole = (session: Session, name: string, handlers: ConsoleHandlers): Promise<never> =>
  withLocalAgent(session, async (wire) => {
    const { id } = await findVm(session, wire, name);
    const { vmStreams } = await import('@quorate/core/vms/vm-calls');
    const stream = await wire.request({ name: vmStreams.serial.name, input: { id } }, { signal: handlers.signal });
    if (!(stream instanceof Duplex)) throw new AppError('INTERNAL', { message: 'the agent did not open a stream' });
    handlers.onOpen?.((bytes) => void stream.write(bytes));
    for await (const bytes of stream) await handlers.onBytes(bytes);
    throw new AppError('NODE_UNREACHABLE', { message: 'the node agent closed the console' });
  });
