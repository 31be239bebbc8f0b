/** Groups the failing health checks and the outages of VMs by their cause, and finds the incident of each group. */

import type { Cause, NextStep } from '../api/incidents';
import { buildHealthCheck } from '../health/catalog';
import { withConfirmOffStep } from '../health/checks/vms';
import { formatList } from '../health/format-list';
import type { HealthCheck } from '../health/health-check';
import { stepsOf } from '../steps/advice';
import { capitalize, pluralize } from '../text/format';
import {
  type Candidate,
  type Evidence,
  explains,
  intersects,
  isDirect,
  listCandidates,
  QUORUM_KEY,
  STORAGE_KEY,
  toCandidate,
  type VmOutage,
} from './causes';
import { type Description, type IncidentRecord, isWithin, type Scope, SETTLE_MS } from './record';

export type Diagnosis = {
  readonly scope: Scope;
  readonly description: Description;
  readonly rank: number;
  readonly isRecovering: boolean;
  readonly vms: readonly VmOutage[];
  /** The first check is the one that the title describes. */
  readonly checks: readonly HealthCheck[];
  /** The incidents that have this cause. The first one continues, and the others are duplicates. */
  readonly incidents: readonly IncidentRecord[];
};

/** `former` is an incident whose cause is gone. It keeps the symptoms that the cause has left behind. */
type Group = {
  readonly scope: Scope;
  readonly former?: IncidentRecord;
  readonly members: Candidate[];
  readonly vms: VmOutage[];
};

/** For this long, a better diagnosis takes over an incident. Later, it shows a new fault, which needs its own alert. */
const DIAGNOSIS_MS = 120_000;
/** The checks that list VMs. They belong to whatever explains those VMs. */
const VM_CODES = [
  'VM_HA_RESTART_FAILED',
  'VM_RESTORE_STALLED',
  'VM_FAILED',
  'VM_CHANGE_FAILING',
  'VM_UNAVAILABLE',
] as const;
/** The titles of these checks are part of the effect. */
const EFFECT_CODES = ['STORAGE_DATA_UNAVAILABLE', 'STORAGE_DEGRADED', 'TOLERANCE_ZERO'];

/** Returns one diagnosis for each cause. Every check and every outage is in at least one. */
export const diagnose = (evidence: Evidence, records: readonly IncidentRecord[], nowMs: number): Diagnosis[] => {
  const known = records
    .filter(({ untilMs, isMerged }) => untilMs === null || (!isMerged && isWithin(SETTLE_MS, untilMs, nowMs)))
    .sort((a, b) => Object.keys(b.notified).length - Object.keys(a.notified).length || a.openedMs - b.openedMs);
  const candidates = listCandidates(evidence);
  const [best] = candidates;
  // Without a quorum, all other facts are outdated.
  if (best?.scope.key === QUORUM_KEY) {
    const incidents = known.filter(({ scope }) => scope.key === QUORUM_KEY);
    return [{ ...describeGroup({ scope: best.scope, members: candidates, vms: [] }, best, evidence), incidents }];
  }
  const isRecent = ({ openedMs }: IncidentRecord): boolean => isWithin(DIAGNOSIS_MS, openedMs, nowMs);
  const established = known.filter((incident) => incident.untilMs === null && !isRecent(incident));
  const groups: Group[] = [];
  const add = (candidate: Candidate): void => {
    const { scope: own, cause, check } = candidate;
    const isEstablished = established.some(
      ({ scope, current }) => scope.key === own.key && current.code === check.code,
    );
    const mayAbsorb = ({ key, hosts }: Scope): boolean =>
      !isEstablished || key === own.key || (cause.kind === 'host' && hosts.length === 1);
    const group = groups.find(({ scope }) => mayAbsorb(scope) && explains(scope, candidate, evidence));
    if (group === undefined) groups.push({ scope: own, members: [candidate], vms: [] });
    else group.members.push(candidate);
  };
  const listCheckedVms = ({ code }: HealthCheck): readonly string[] =>
    VM_CODES.flatMap((vmCode) => (vmCode === code ? (evidence.published[vmCode] ?? []).map(({ vm }) => vm) : []));
  const outages = listOutages(evidence);
  const isAboutOutage = ({ check }: Candidate) => outages.some(({ vm }) => listCheckedVms(check).includes(vm));

  candidates.filter(isDirect).forEach(add);
  for (const former of known) {
    const { scope } = former;
    const isGone = scope.key !== STORAGE_KEY && candidates.every((candidate) => candidate.scope.key !== scope.key);
    if (!isGone || scope.areas.length === 0 || groups.some((group) => replaces(group, former, isRecent(former))))
      continue;
    const areas = scope.areas.map((area) => (area === 'all' ? 'vms' : area));
    groups.push({ scope: { ...scope, areas }, former, members: [], vms: [] });
  }
  candidates.filter((candidate) => !isDirect(candidate) && !isAboutOutage(candidate)).forEach(add);
  assignOutages(groups, { outages, established, evidence });

  const vmChecks = candidates.filter(isAboutOutage).map(({ check }) => check);
  const unmatched = new Set(known);
  const take = (matches: (incident: IncidentRecord) => boolean) =>
    [...unmatched].filter((incident) => matches(incident) && unmatched.delete(incident));
  const described = groups.flatMap((group) => {
    const names = group.vms.map(({ vm }) => vm);
    const checks = vmChecks.filter((check) => intersects(listCheckedVms(check), names));
    group.members.push(...describeVmChecks(checks, group));
    const [head] = group.members;
    return head === undefined ? [] : [{ group, head, same: take(({ scope }) => scope.key === group.scope.key) }];
  });
  return described.map(({ group, head, same }) => ({
    ...describeGroup(group, head, evidence),
    incidents: [...same, ...take((incident) => replaces(group, incident, isRecent(incident)))].sort(
      (a, b) => known.indexOf(a) - known.indexOf(b),
    ),
  }));
};

/** Returns true if the group is a better diagnosis of the incident's fault. */
const replaces = ({ scope, members, vms }: Group, incident: IncidentRecord, isRecent: boolean): boolean => {
  const { key, hosts, areas } = incident.scope;
  if (key === QUORUM_KEY) return false;
  if (members.some((member) => member.scope.key === key)) return true;
  // The VMs that a cause has left down keep that cause, even if one of its hosts has the next fault.
  if (incident.isRecovering && incident.vms.some(({ state }) => state === 'down')) return false;
  if (!isRecent) return hosts.length === 1 && `${hosts}` === `${scope.hosts}` && !incident.isRecovering;
  if (hosts.length > 0) return intersects(hosts, scope.hosts);
  const isVmCause = incident.current.cause.kind === 'vm';
  return isVmCause
    ? vms.some(({ vm }) => incident.vms.some(({ name }) => name === vm))
    : key === STORAGE_KEY && intersects(areas, scope.areas);
};

/** The last report of a VM on a silent node is outdated. The VM is down if its host is, and may otherwise still run. */
const listOutages = ({ outages, nodes }: Evidence): VmOutage[] => {
  const silent = nodes.flatMap(({ name: host, vms }) =>
    vms.map(({ name: vm, ha }): VmOutage => ({ vm, host, state: 'unknown', ha, pools: [] })),
  );
  const known = outages.filter(({ state, vm }) => state === 'down' || !silent.some((other) => other.vm === vm));
  const names = new Set(known.map(({ vm }) => vm));
  return [...known, ...silent.filter(({ vm }) => !names.has(vm))];
};

type OutageContext = {
  readonly outages: readonly VmOutage[];
  readonly established: readonly IncidentRecord[];
  readonly evidence: Evidence;
};

/** Adds each outage to the group that explains it. The remaining VMs are their own cause. */
const assignOutages = (groups: Group[], { outages, established, evidence }: OutageContext): void => {
  const causes = [...groups];
  const ownKeys = new Map(
    established.flatMap(({ scope, current, vms }) =>
      current.cause.kind === 'vm' ? vms.map(({ name }) => [name, scope.key] as const) : [],
    ),
  );
  const current = causes.filter(({ former }) => former === undefined);
  let newKey: string | undefined;
  const getOwnGroup = ({ vm }: VmOutage): Group => {
    if (!ownKeys.has(vm)) newKey ??= `vm/${vm}`;
    const key = ownKeys.get(vm) ?? newKey ?? '';
    const existing = groups.find(({ scope }) => scope.key === key);
    const group = existing ?? { scope: { key, areas: [], hosts: [], pools: [] }, members: [], vms: [] };
    if (existing === undefined) groups.push(group);
    return group;
  };
  for (const outage of outages) {
    const isInStorage = intersects(outage.pools, evidence.storagePools);
    const onHost = ({ scope }: Group) => scope.areas.includes('node') && scope.hosts.includes(outage.host);
    const inPool = ({ scope }: Group) =>
      intersects(scope.pools, outage.pools) || (isInStorage && scope.areas.includes('storage'));
    const anyVm = ({ scope }: Group) => intersects(scope.areas, ['all', 'vms']);
    // A stall ends with its cause, but a VM can stay down after its host has returned.
    const onFormerHost = outage.state === 'stalled' ? undefined : causes.find(onHost);
    const explained =
      current.find(onHost) ?? onFormerHost ?? current.find(inPool) ?? causes.find((it) => inPool(it) || anyVm(it));
    const group = (ownKeys.has(outage.vm) ? undefined : explained) ?? getOwnGroup(outage);
    const isHostDown = group.members[0]?.nextStep.action === 'replace-host';
    group.vms.push(outage.state === 'unknown' && isHostDown ? { ...outage, state: 'down' } : outage);
  }
};

/** Returns the checks about a group's VMs as candidates, which describe the group if it has no other cause. */
const describeVmChecks = (checks: readonly HealthCheck[], { vms, members }: Group): Candidate[] => {
  const [first] = vms;
  if (first === undefined) return [];
  const cause: Cause = { kind: 'vm', name: formatList(vms.map(({ vm }) => vm)) };
  const all = checks.length === 0 && members.length === 0 ? [buildHealthCheck('VM_UNAVAILABLE', vms)] : checks;
  return all.map((check) =>
    toCandidate(check, { cause, nextStep: { text: check.remedy, action: 'show-vm', target: first.vm } }),
  );
};

/** A failover that waits for the old guest is more urgent than the repair of the cause. */
const findFailoverStep = (vms: readonly VmOutage[], { published }: Evidence): NextStep | undefined => {
  const names = new Set(vms.map(({ vm }) => vm));
  const waiting = published.VM_HA_RESTART_FAILED?.find(({ vm, oldHost }) => oldHost !== undefined && names.has(vm));
  if (waiting?.oldHost === undefined) return undefined;
  const text = withConfirmOffStep(waiting.reason, waiting.oldHost);
  return { text: String(text), ...stepsOf(text), action: 'show-host', target: waiting.oldHost };
};

const describeGroup = (
  { scope, former, members, vms }: Group,
  head: Candidate,
  evidence: Evidence,
): Omit<Diagnosis, 'incidents'> => {
  const checks = [...new Set(members.map(({ check }) => check))];
  const { cause, code, subject } = former?.current ?? { ...head.check, cause: head.cause };
  // The failure of a host, a link or a disk is as severe as its effect.
  const isHardware = scope.hosts.length > 0;
  const isCritical = checks.some(
    (check) => check.severity === 'critical' && (!isHardware || check.code.startsWith('STORAGE_')),
  );
  const effects = checks.flatMap((check) =>
    check !== head.check && EFFECT_CODES.includes(check.code) ? check.title : [],
  );
  // Until its lease expires, nothing is known about the VMs of a host that does not respond.
  const vmEffect = head.check.code === 'MEMBER_UNREACHABLE' ? head.check.impact : 'No VM is down.';
  const withoutVms = isHardware ? [vmEffect, ...effects] : [head.check.impact];
  // The title of `VM_UNAVAILABLE` already counts the VMs.
  const details = vms.length === 1 ? head.check.impact : `${head.check.evidence}.`;
  const outages = head.check.code === 'VM_UNAVAILABLE' ? [details] : describeOutages(vms);
  return {
    scope,
    description: {
      severity: vms.length > 0 || isCritical ? 'critical' : 'warning',
      cause,
      code,
      subject,
      title: former === undefined ? head.title : `${describeCause(cause)} has recovered. ${head.title}`,
      effect: (vms.length > 0 ? [...outages, ...effects] : withoutVms).join(' '),
      nextStep: findFailoverStep(vms, evidence) ?? head.nextStep,
    },
    rank: head.rank,
    isRecovering: former !== undefined,
    vms,
    checks,
  };
};

const describeCause = ({ kind, name }: Cause): string => {
  if (kind === 'link') return `The link ${name.includes(' and ') ? 'between' : 'of'} ${name}`;
  if (kind === 'host' || (kind === 'disk' && name.includes(' on '))) return `${capitalize(kind)} ${name}`;
  return kind === 'pool' ? `Storage (${name})` : `The ${name}`;
};

/** The kinds of outages, with those that need an operator first. A kind without `ha` covers all VMs. */
const OUTAGE_KINDS: readonly (Pick<VmOutage, 'state'> & { ha?: boolean; one: string; many: string })[] = [
  { state: 'down', ha: false, one: 'VM without HA is down', many: 'VMs without HA are down' },
  { state: 'down', ha: true, one: 'VM is down until HA restarts it', many: 'VMs are down until HA restarts them' },
  { state: 'stalled', one: 'VM is stalled', many: 'VMs are stalled' },
  { state: 'unknown', one: 'VM cannot be reached, and may be down', many: 'VMs cannot be reached, and may be down' },
];

/** Returns sentences such as "2 VMs without HA are down: db, mail." */
const describeOutages = (outages: readonly VmOutage[]): string[] =>
  OUTAGE_KINDS.flatMap(({ state, ha, one, many }) => {
    const vms = outages
      .filter((outage) => outage.state === state && outage.ha === (ha ?? outage.ha))
      .sort((a, b) => Number(a.ha) - Number(b.ha));
    return vms.length === 0 ? [] : `${pluralize(vms.length, one, many)}: ${formatList(vms.map(({ vm }) => vm))}.`;
  });
