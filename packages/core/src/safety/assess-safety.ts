/** Builds the safety report from the members, the scheduler's predictions and the backup coverage. */
import type { ClusterStatus } from '../api/cluster';
import type { FailureTolerance, HostFailure, OutageReason, SafetyReport, SafetySetup, StrandedVm } from '../api/safety';
import type { VmCoverage } from '../api/vm-backup-policies';
import { findCutLinks, reportPartitionedQuorum } from '../cluster/partitions';
import { describeQuorum, toQuorumMember } from '../cluster/quorum';

/** A VM, and what the scheduler predicts if only its node fails and the cluster keeps its quorum. */
export type PredictedVm = {
  readonly name: string;
  readonly project: string;
  readonly node: string;
  /** True if the VM should be running. */
  readonly isRunning: boolean;
  readonly ha: boolean;
  /** Default: true. */
  readonly needsHa?: boolean | undefined;
  readonly hasSharedDisks: boolean;
  /** The hosts whose failure would make the VM's replicated storage unavailable. */
  readonly criticalHosts?: readonly string[] | undefined;
  /** True if Ceph keeps the VM running without a quorum. */
  readonly isArbitrated?: boolean;
  /** The result of `findOutage`. */
  readonly outage: OutageReason | null;
  /** For a running HA VM. `node` and `problem` are null if the prediction is only an estimate. */
  readonly failover?:
    | { readonly kind: 'restart'; readonly node: string | null }
    | { readonly kind: 'no-target'; readonly problem: string | null }
    | { readonly kind: 'needs-confirmation'; readonly problem: string }
    | { readonly kind: 'suspended'; readonly isDisarmed: boolean }
    | undefined;
};

export type FailoverFacts = {
  readonly nodes: readonly { readonly name: string; readonly isAlive: boolean }[];
  readonly vms: readonly PredictedVm[];
  readonly hasSharedPool: boolean;
  /** The hosts without which replicated storage does not work now. Absent without replicated storage. */
  readonly storageCriticalHosts?: readonly string[] | undefined;
};

export type SafetyFacts = FailoverFacts & {
  readonly status: Pick<ClusterStatus, 'members' | 'links'>;
  /** The backup coverage of the VMs of all projects. */
  readonly coverage: readonly VmCoverage[];
};

export type SafetyScope = {
  readonly includesProject: (project: string) => boolean;
  /** Omits everything that describes the cluster. */
  readonly isRestricted: boolean;
  readonly host?: string | undefined;
};

type Host = Pick<HostFailure, 'name' | 'isDown' | 'isNode' | 'quorum' | 'stopsStorage'>;

/** Replicated storage has three copies, and needs two. */
const STORAGE_TOLERANCE = 1;
const MAX_DETAILED_HOSTS = 20;
const MAX_VMS_PER_LIST = { allHosts: 5, oneHost: 100 };
const MAX_BACKUP_GAPS = 20;
const MAX_OUTAGES = 20;
const GAP_ORDER = ['missing', 'outdated', 'unavailable', 'same-location', 'incomplete', 'unverified'];

/** Reports the VMs of the projects in `scope`. The work is proportional to the number of VMs and hosts. */
export const assessSafety = (facts: SafetyFacts, scope: SafetyScope): SafetyReport => {
  const hosts = listHosts(facts);
  const canLoseQuorum = hosts.some(({ quorum }) => quorum === 'lost');
  // A loss of quorum also stops the HA VMs of the other hosts.
  const staysDown = (vm: PredictedVm): boolean =>
    vm.isRunning && (canLoseQuorum || Boolean(vm.criticalHosts?.length) || toStrandedVm(vm, false) !== null);
  const backedUp = new Set(facts.coverage.filter(({ gap }) => gap === null).map(({ name }) => name));
  const lacksFailover = (vm: PredictedVm): boolean => vm.needsHa !== false && staysDown(vm);
  const exempt = new Set(facts.coverage.filter(({ isExempt }) => isExempt).map(({ name }) => name));
  const lacksBackup = ({ name }: { readonly name: string }): boolean => !backedUp.has(name) && !exempt.has(name);
  const vms = facts.vms.filter(({ project }) => scope.includesProject(project));
  const running = vms.filter(({ isRunning }) => isRunning);
  const names = new Set(vms.map(({ name }) => name));
  const coverage = facts.coverage.filter(({ name }) => names.has(name));
  const outages = vms.flatMap(({ name, node, outage }) => (outage === null ? [] : [{ name, node, reason: outage }]));
  return {
    ...(scope.isRestricted ? {} : { tolerance: assessTolerance(facts) }),
    vms: {
      total: vms.length,
      running: running.length,
      withoutFailover: vms.filter(lacksFailover).length,
      withoutBackup: vms.filter(lacksBackup).length,
      withOutage: outages.length,
      unprotected: vms.filter((vm) => vm.outage !== null || lacksFailover(vm) || lacksBackup(vm)).length,
    },
    outages: outages.slice(0, MAX_OUTAGES),
    hosts: scope.isRestricted ? [] : describeFailures(hosts, { vms, coverage }, scope.host),
    backupGaps: coverage
      .filter(lacksBackup)
      .sort((a, b) => GAP_ORDER.indexOf(a.gap ?? '') - GAP_ORDER.indexOf(b.gap ?? ''))
      .slice(0, MAX_BACKUP_GAPS),
    setup: scope.isRestricted ? null : describeSetup(facts),
  };
};

const assessTolerance = ({ status, storageCriticalHosts }: SafetyFacts): FailureTolerance => {
  const members = status.members.map(toQuorumMember);
  const quorum = reportPartitionedQuorum({ members, down: [], cut: findCutLinks(members, status.links) });
  const limit = storageCriticalHosts === undefined ? Number.POSITIVE_INFINITY : STORAGE_TOLERANCE;
  const isStorageAtRisk = Boolean(storageCriticalHosts?.length);
  const failures = Math.min(quorum.toleranceNow, isStorageAtRisk ? 0 : limit);
  const isReduced =
    failures < Math.min(quorum.toleranceNominal, limit) || (failures === 0 && quorum.reachable < quorum.voters);
  if (failures === quorum.toleranceNow) return { failures, isReduced, summary: quorum.summary };
  const summary = describeQuorum({ ...quorum, toleranceNow: failures });
  return { failures, isReduced, summary: isStorageAtRisk ? `replicated storage ${summary}` : summary };
};

/** Joins replicas and nodes by name. Members and links that are already down count in each prediction. */
const listHosts = ({ status, nodes, storageCriticalHosts }: SafetyFacts): Host[] => {
  const members = status.members.map(toQuorumMember);
  const cut = findCutLinks(members, status.links);
  const hosts = new Map<string, Host>();
  for (const { id, name, role, up } of members) {
    // A learner that has never started has no name.
    if (name === '') continue;
    const effect = reportPartitionedQuorum({ members, down: [id], cut }).hasQuorum ? 'kept' : 'lost';
    hosts.set(name, { name, isDown: !up, isNode: false, quorum: role === 'voter' ? effect : 'not-a-voter' });
  }
  for (const { name, isAlive } of nodes) {
    const replica = hosts.get(name);
    const storage = storageCriticalHosts && { stopsStorage: storageCriticalHosts.includes(name) };
    // The guests of a live node keep running without the host's replica.
    hosts.set(name, { name, isDown: !isAlive, isNode: true, quorum: replica?.quorum ?? 'not-a-voter', ...storage });
  }
  return [...hosts.values()];
};

const toStrandedVm = (vm: PredictedVm, losesQuorum: boolean): StrandedVm | null => {
  const { name, ha, needsHa = true, hasSharedDisks, failover } = vm;
  if (!ha && !needsHa) return { name, reason: 'not-needed', detail: null };
  if (!ha) return { name, reason: hasSharedDisks ? 'ha-disabled' : 'local-disks', detail: null };
  if (failover?.kind === 'suspended') return { name, reason: 'ha-suspended', detail: null };
  if (losesQuorum) return { name, reason: 'no-quorum', detail: null };
  if (failover?.kind === 'restart') return null;
  return { name, reason: failover?.kind ?? 'no-target', detail: failover?.problem ?? null };
};

const isUnexpected = ({ reason }: StrandedVm): boolean => reason.startsWith('no-') || reason === 'needs-confirmation';

const groupBy = <Item>(items: readonly Item[], getHost: (item: Item) => string | undefined) => {
  const groups = new Map(items.map((item) => [getHost(item), [] as Item[]]));
  for (const item of items) groups.get(getHost(item))?.push(item);
  return (host: string): Item[] => groups.get(host) ?? [];
};

const describeFailures = (
  hosts: readonly Host[],
  facts: Pick<SafetyFacts, 'vms' | 'coverage'>,
  only?: string,
): HostFailure[] => {
  const running = facts.vms.filter(({ isRunning }) => isRunning);
  const listHosted = groupBy(running, ({ node }) => node);
  const listSoleDisks = groupBy(facts.vms, ({ node, hasSharedDisks }) => (hasSharedDisks ? undefined : node));
  const listSoleBackups = groupBy(facts.coverage, ({ onlyOn }) => onlyOn);
  const isArmed = ({ ha, isArbitrated, failover }: PredictedVm) =>
    ha && !isArbitrated && !(failover?.kind === 'suspended' && failover.isDisarmed);
  const haCount = running.filter(isArmed).length;
  const atRisk = running.filter(({ criticalHosts }) => criticalHosts?.length);
  const describe = (host: Host) => {
    const hosted = listHosted(host.name);
    const hanging = new Set(atRisk.filter(({ criticalHosts }) => criticalHosts?.includes(host.name)));
    const vms = hosted.filter((vm) => !hanging.has(vm));
    const losesQuorum = host.quorum === 'lost';
    const staysDown = [
      ...[...hanging].map(({ name }): StrandedVm => ({ name, reason: 'no-storage', detail: null })),
      ...vms.flatMap((vm) => toStrandedVm(vm, losesQuorum) ?? []),
    ];
    // An HA VM that stays down is unexpected, so it must not be hidden behind the VMs without HA.
    staysDown.sort((a, b) => Number(isUnexpected(b)) - Number(isUnexpected(a)));
    const restarts = vms.flatMap(({ name, ha, failover }) =>
      ha && !losesQuorum && failover?.kind === 'restart' ? [{ name, on: failover.node }] : [],
    );
    const fencedCount = losesQuorum ? haCount - hosted.filter(isArmed).length : 0;
    return { ...host, restartCount: restarts.length, restarts, downCount: staysDown.length, staysDown, fencedCount };
  };
  const limit = only === undefined ? MAX_VMS_PER_LIST.allHosts : MAX_VMS_PER_LIST.oneHost;
  return hosts
    .filter(({ name }) => name === (only ?? name))
    .map(describe)
    .sort(compareRisk)
    .map((host, index) => {
      const count = index < MAX_DETAILED_HOSTS ? limit : 0;
      const toNames = (vms: readonly { name: string }[]) => ({
        count: vms.length,
        vms: vms.slice(0, count).map(({ name }) => name),
      });
      return {
        ...host,
        restarts: host.restarts.slice(0, count),
        staysDown: host.staysDown.slice(0, count),
        soleDisks: toNames(listSoleDisks(host.name)),
        soleBackups: toNames(listSoleBackups(host.name)),
      };
    });
};

type Risk = Host & Pick<HostFailure, 'downCount'>;
const compareRisk = (a: Risk, b: Risk): number =>
  Number(b.isDown) - Number(a.isDown) ||
  Number(b.quorum === 'lost') - Number(a.quorum === 'lost') ||
  b.downCount - a.downCount ||
  (a.name < b.name ? -1 : 1);

const describeSetup = ({ status, nodes, vms, hasSharedPool }: SafetyFacts): SafetySetup => ({
  voters: status.members.filter(({ role }) => role === 'voter').length,
  nodes: nodes.length,
  hasSharedPool,
  hasVms: vms.length > 0,
  hasHaVm: vms.some(({ ha }) => ha),
});
