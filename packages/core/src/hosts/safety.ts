/** Decides whether a host can be taken out of service. One check covers quorum, storage and the host's VMs. */
import { isUp, type Member } from '../cluster/member';
import { votesNeeded } from '../cluster/quorum';
import type { HealthCheck } from '../health/health-check';
import { findRestartingOperations, type Safety } from '../health/safety';
import type { NodeInfo } from '../nodes/node';
import { pluralize } from '../text/format';
import type { PlannedMigration } from '../vms/downtime';
import { type DisksReport, listDegradedMirrors } from './disks';

export type HostSafetyView = {
  readonly name: string;
  /** True if the host's replica responds or its node sends heartbeats. */
  readonly isOnline: boolean;
  readonly members: readonly Pick<Member, 'name' | 'role' | 'phase' | 'peerUrls'>[];
  readonly healthChecks: readonly HealthCheck[];
  /** Whether the host's replica can stop, from fresh responses of the voters. Null for a host without a replica. */
  readonly quorum: Pick<Safety, 'reasons'> | null;
  readonly nodes: readonly Pick<NodeInfo, 'name' | 'isAlive' | 'addresses' | 'nfsServers'>[];
  /** What a drain would do with the host's running VMs. */
  readonly drain: readonly (PlannedMigration & { readonly isBusy: boolean })[];
  /** All VMs of the cluster that should be running. */
  readonly vms: readonly { readonly name: string; readonly usesSharedPool: boolean; readonly isRestoring: boolean }[];
};

/** `blockers` has one sentence for each reason. `losesQuorum` is no blocker, but requires the user's consent. */
export type HostSafety = { readonly blockers: string[]; readonly losesQuorum: boolean };

const MAX_NAMED = 5;

export const evaluateHostSafety = (view: HostSafetyView): HostSafety => {
  const voters = view.members.filter(({ role }) => role === 'voter');
  const losesQuorum = voters.some(({ name }) => name === view.name) && voters.length - 1 < votesNeeded(voters.length);
  const quorumBlockers = losesQuorum
    ? [
        ...voters.filter((voter) => !isUp(voter)).map(({ name }) => `Voter ${name} is not ready.`),
        ...findRestartingOperations(view.healthChecks).map(({ title }) => title),
      ]
    : (view.quorum?.reasons ?? []);
  return { blockers: [...quorumBlockers, ...findStorageBlockers(view), ...findVmBlockers(view)], losesQuorum };
};

/**
 * A degraded array is no blocker, because the host may have to go down for the replacement of its disk. The report does
 * not show which of the other arrays the host needs for booting, so each one in use causes a warning.
 */
export const findHostWarnings = (report: DisksReport): string[] =>
  listDegradedMirrors(report)
    .filter(({ pool }) => pool === null)
    .map(({ array, state }) => {
      if (array !== undefined)
        return `RAID array ${array} is ${state}. The host may not boot again if it needs this array.`;
      return state === 'rebuilding'
        ? 'The system mirror is rebuilding. The host may not boot from the new disk until the copy is complete.'
        : `The system mirror is ${state}. The host may not boot again if its remaining disk has a fault.`;
    });

const listNames = (items: readonly { readonly name: string }[]): string => {
  const names = items.slice(0, MAX_NAMED).map(({ name }) => name);
  return `${names.join(', ')}${items.length > names.length ? ', …' : ''}`;
};

/** Returns the known IP addresses and host names of a host. */
export const listHostAddresses = (
  node: Pick<NodeInfo, 'addresses'> | null | undefined,
  member: Pick<Member, 'peerUrls'> | null | undefined,
): string[] => [
  ...(node?.addresses ?? []).map((address) => address.replace(/\/\d+$/, '')),
  ...(member?.peerUrls ?? []).map((url) => new URL(url).hostname),
];

const findStorageBlockers = ({ name, members, nodes, vms, drain }: HostSafetyView): string[] => {
  const isHost = (candidate: { readonly name: string }): boolean => candidate.name === name;
  const addresses = new Set(listHostAddresses(nodes.find(isHost), members.find(isHost)));
  const isServedHere = (server: string): boolean => addresses.has(server.replace(/:\d+$/, ''));
  const clients = nodes.filter((node) => node.name !== name && node.isAlive && node.nfsServers?.some(isServedHere));
  const stopping = new Set(drain.filter(({ method }) => method === 'stop').map((vm) => vm.name));
  const affected = vms.filter((vm) => vm.usesSharedPool && !stopping.has(vm.name));
  const restoring = vms.filter(({ isRestoring }) => isRestoring);
  return [
    ...(clients.length > 0 && affected.length > 0
      ? [
          `${name} is the NFS server of ${listNames(clients)}, so ${pluralize(affected.length, 'VM')} in shared pools could hang. Stop these VMs first: ${listNames(affected)}.`,
        ]
      : []),
    // Any host can serve the backup from which such a guest still reads.
    ...(restoring.length > 0 ? [`An instant restore is still copying the disks of ${listNames(restoring)}.`] : []),
  ];
};

/** A host that is offline can be repaired. If only its agent is down, its VMs are still running. */
const findVmBlockers = ({ isOnline, drain }: HostSafetyView): string[] =>
  isOnline
    ? drain
        .filter(({ method, isBusy }) => method === 'stay' && !isBusy)
        .map((vm) => `VM ${vm.name} cannot leave the host: ${vm.reason}.`)
    : [];
