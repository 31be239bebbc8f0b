/**
 * Extends the checks of a replica to the VMs on its host. The safety checks in `safe-restart.ts` consider only the
 * quorum, because a restart of the daemon leaves VMs running.
 */

import type { RebootSafeInput } from '@quorate/core/api/member-operations';
import { isUp } from '@quorate/core/cluster/member';
import { AppError } from '@quorate/core/errors/app-error';
import { formatHostedVms, type HostedVm, type RebootSafety, withHostedVms } from '@quorate/core/health/safety';
import { advice, step } from '@quorate/core/steps/advice';
import { withTimeout } from '@quorate/kit/abort';
import type { ServiceContext } from '../../../platform/context';
import type { DutiesService } from './service';

export type HostChecksDeps = {
  /** Lists the VMs that may be running on the node with this name. Requires quorum. */
  readonly listHostedVms: (host: string, signal: AbortSignal) => Promise<readonly HostedVm[]>;
  /** Lists the replicated files that no other reachable replica has. Requires quorum. */
  readonly listFilesOnlyOn: (replica: string, signal: AbortSignal) => Promise<readonly string[]>;
  /** The checks of replicated storage, from the storage module. They require quorum. */
  readonly storageGuards: {
    readonly findBlockers: (host: string, signal: AbortSignal) => Promise<readonly string[]>;
    readonly requireNoStorage: (host: string, signal: AbortSignal) => Promise<void>;
  };
};

/** The check must also respond without quorum. */
const READ_TIMEOUT_MS = 3_000;
const STORAGE_TIMEOUT_MS = 20_000;

const MAX_NAMED_FILES = 5;

export const describeLastFileCopies = (host: string, files: readonly string[]): string => {
  const more = files.length > MAX_NAMED_FILES ? `, and ${files.length - MAX_NAMED_FILES} more` : '';
  return `${host} may have the only copy of these files: ${files.slice(0, MAX_NAMED_FILES).join(', ')}${more}`;
};

export const createHostChecks = (
  { observer }: Pick<ServiceContext, 'observer'>,
  { listHostedVms, listFilesOnlyOn, checkRestart, storageGuards }: HostChecksDeps & Pick<DutiesService, 'checkRestart'>,
) => ({
  /**
   * Checks whether a replica's host can be rebooted without losing quorum, stopping a VM or endangering storage.
   * @throws AppError `MEMBER_NOT_FOUND`.
   */
  rebootSafe: async ({ daemonOnly, ...input }: RebootSafeInput, signal: AbortSignal): Promise<RebootSafety> => {
    const safety = await checkRestart(input, signal);
    if (daemonOnly || safety.member === null) return withHostedVms(safety, []);
    const vms = await listHostedVms(safety.member.name, withTimeout(signal, READ_TIMEOUT_MS)).catch(() => null);
    const { name } = safety.member;
    const findBlockers = () =>
      storageGuards
        .findBlockers(name, withTimeout(signal, STORAGE_TIMEOUT_MS))
        .catch(() => [`It cannot be confirmed that replicated storage works without ${name}.`]);
    const blockers = vms === null ? [] : await findBlockers();
    signal.throwIfAborted();
    return withHostedVms({ ...safety, reasons: [...safety.reasons, ...blockers] }, vms);
  },

  /**
   * Guards the removal of a member. A member that is down must always be removable.
   * @throws AppError `STORAGE_AT_RISK`, or `NOT_SAFE` if the member has the last copy of a file.
   */
  requireNoStorage: async (id: string, signal: AbortSignal): Promise<void> => {
    const { members, quorum } = observer.feed.get();
    const member = members.find((candidate) => candidate.id === id);
    if (member === undefined || !isUp(member) || !quorum.hasQuorum) return;
    await storageGuards.requireNoStorage(member.name, signal);
    const files = await listFilesOnlyOn(member.name, signal);
    if (files.length > 0)
      throw new AppError('NOT_SAFE', {
        message: describeLastFileCopies(member.name, files),
        hint: advice`Wait until ${step('list-files')} shows a copy on another host, or delete the files.`,
      });
  },

  /**
   * Guards an operation that takes a member out of the cluster. The replica's node then cannot renew its lease, so its
   * watchdog would power off the HA VMs.
   * @param options.isFenced - True for a corrupt member, whose etcd is down while its node keeps running.
   * @throws AppError `DOWNTIME_NOT_ALLOWED`.
   */
  requireNoHaVms: async (id: string, signal: AbortSignal, { isFenced = false } = {}): Promise<void> => {
    const { members, quorum } = observer.feed.get();
    const member = members.find((candidate) => candidate.id === id);
    // A member that is down must always be removable, and its HA VMs fail over anyway.
    if (member === undefined || !(isFenced || isUp(member)) || !quorum.hasQuorum) return;
    const vms = (await listHostedVms(member.name, signal)).filter(({ ha, isStale }) => ha && !isStale);
    if (vms.length > 0)
      throw new AppError('DOWNTIME_NOT_ALLOWED', {
        message: `${member.name} runs ${formatHostedVms(vms)} with high availability, which would be powered off when the host leaves the cluster`,
        hint: advice`Run ${step('drain-host', member.name)} first.`,
      });
  },
});
export type HostChecks = ReturnType<typeof createHostChecks>;
