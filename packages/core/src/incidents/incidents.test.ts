// Tests the grouping, the life of an incident and its alerts together, on a cluster of the replicas n0, n1 and n2.

import { describe, expect, it } from 'vitest';
import { getPendingAlert, isQuiet, type MuteRecord } from '../alerts/channel';
import type { Channel } from '../api/alert-channels';
import type { LeaderGap } from '../cluster/leader-gap';
import type { Member } from '../cluster/member';
import { buildHealthCheck, HEALTH_CHECKS, type PublishedFacts } from '../health/catalog';
import { evaluatePublished } from '../health/evaluate';
import type { HealthCheck } from '../health/health-check';
import { diagnose } from './diagnose';
import { type Downtime, findDowntime } from './downtime';
import { filterStepsWithoutLeader, planSteps } from './plan';
import { type Evidence, listProblems, type VmOutage } from './problems';
import { applyStep, findExcessIncidents, type IncidentRecord, type IncidentStep, toIncident } from './record';

const NAMES = ['n0', 'n1', 'n2'];
const START_MS = Date.parse('2026-03-01T12:00:00Z');
const CHANNEL = { name: 'constructor', severity: 'warning', quiet: null } as Channel;

type Situation = Partial<Pick<Evidence, 'checks' | 'published' | 'outages' | 'restarts' | 'nodes'>> & {
  readonly unreachable?: readonly string[];
  readonly self?: string;
  readonly downtime?: Downtime;
  readonly actions?: readonly string[];
};
type Options = { readonly channel?: Partial<Channel>; readonly mutes?: readonly MuteRecord[] };

const outage = (vm: string, host: string, state: VmOutage['state']): VmOutage => ({
  vm,
  host,
  state,
  ha: true,
  pools: ['ceph'],
});
const silentNode = (name: string, ...vms: string[]) => ({
  ...{ name, since: null, isAlive: false, isDrained: false, isNew: false, hasSharedUser: false },
  vms: vms.map((vm) => ({ name: vm, ha: false })),
});
const deadHost = (name: string, ...vms: string[]): Situation => ({
  unreachable: [name],
  nodes: [silentNode(name, ...vms)],
  checks: [buildHealthCheck('HOST_DOWN', silentNode(name, ...vms))],
});
const downDisk = (host: string, osd: number): Partial<PublishedFacts> => ({
  STORAGE_DISK_DOWN: [{ host, osd, disk: `S${osd}`, isOnline: true }],
  STORAGE_DEGRADED: [{ hosts: [host], isPlanned: false, canHeal: false }],
});
const STORAGE_LINK = { NETWORK_LINK_FAILED: [{ networks: ['storage'], fault: 'down', hosts: ['n1', 'n2'] }] } as const;
const unusable = (pool: string) => ({
  POOL_UNUSABLE: [{ pool, node: 'n0', reason: 'timeout', storesFiles: pool !== 'ceph' }],
});
const STALLED = [outage('web', 'n0', 'stalled')];

/** Runs the planner once a second, and collects the alerts and events. n0 is the leader while there is a quorum. */
const createCluster = ({ channel, mutes = [] }: Options = {}) => {
  const records = new Map<string, IncidentRecord>();
  const alerts: string[] = [];
  const steps: IncidentStep[] = [];
  let observed = new Map<string, number>();
  let nowMs = START_MS;
  const apply = (step: IncidentStep): void => {
    const record = applyStep(records.get(step.id), step);
    if (record !== null) records.set(step.id, record);
    steps.push(step);
  };
  const tick = (situation: Situation, sinceMs: number): void => {
    const { unreachable = [], self = 'n0', published = {}, outages = [], restarts = [], nodes = [] } = situation;
    const hasLeader = unreachable.length < 2;
    const lastContactAt = new Date(sinceMs - 3_000).toISOString();
    const members = NAMES.map((name) => {
      const phase = unreachable.includes(name) ? 'unreachable' : 'ready';
      return { id: name, name, role: 'voter', phase, isSelf: name === self, lastContactAt } as Member;
    });
    const checks: HealthCheck[] = [
      ...(hasLeader ? [] : [buildHealthCheck('NO_QUORUM')]),
      ...unreachable.map((name) =>
        buildHealthCheck('MEMBER_UNREACHABLE', { name, lastContactAt, reportedError: null }),
      ),
      ...(situation.checks ?? []),
      ...evaluatePublished(published),
    ];
    const storage = { storageHosts: NAMES, storagePools: ['ceph'] };
    const evidence = {
      checks,
      published,
      outages,
      restarts,
      nodes,
      members,
      self,
      isLeader: self === 'n0',
      ...storage,
    };
    const incidents = [...records.values()];
    const problems = listProblems(evidence, (part) => observed.get(part) ?? nowMs);
    observed = new Map(problems.map(({ part, sinceMs }) => [part, sinceMs]));
    const diagnoses = diagnose({ problems, incidents, topology: storage, downtime: situation.downtime ?? null, nowMs });
    const servedBy = { memberId: self, name: self, role: 'voter' as const };
    const actions = (situation.actions ?? []).map((text) => ({ atMs: sinceMs, text, host: null }));
    const view = {
      ...{ nowMs, hasLeader, incidents, published, restarts, uptimeMs: 60_000, actions },
      status: { members, healthChecks: checks, leaderId: hasLeader ? 'n0' : null, servedBy },
      createId: (key: string) => `${key} ${records.size}`,
    };
    planSteps(view, diagnoses).forEach(apply);
    for (const record of [...records.values()]) {
      const state = getPendingAlert({ ...CHANNEL, ...channel }, record, { mutes, nowMs });
      if (state === null) continue;
      const { severity, title } = toIncident(record);
      alerts.push(`${state} ${severity} ${title}`);
      apply({
        kind: 'notify',
        id: record.id,
        channel: CHANNEL.name,
        notified: state === 'resolved' ? state : severity,
      });
    }
  };
  return {
    alerts,
    steps,
    records,
    now: () => nowMs,
    /** Returns the title of each incident, with its start and its end in seconds. */
    history: () =>
      [...records.values()].map((record) => {
        const [since, until] = [record.sinceMs, record.untilMs].map((ms) => ms && (ms - START_MS) / 1_000);
        return `${since} to ${until}: ${toIncident(record).title}`;
      }),
    events: () =>
      steps.flatMap((step) => (step.kind === 'put' ? step.events.map((it) => `${it.type} ${it.subject}`) : [])),
    /** Keeps up the situation, and returns the open incidents. */
    run: (seconds: number, situation: Situation = {}) => {
      const sinceMs = nowMs;
      for (; nowMs < sinceMs + seconds * 1_000; nowMs += 1_000) tick(situation, sinceMs);
      return [...records.values()].filter(({ untilMs }) => untilMs === null).map(toIncident);
    },
  };
};

describe('the cause of an incident', () => {
  const { disk } = HEALTH_CHECKS.DISK_UNHEALTHY.example;
  const hungDisk = buildHealthCheck('DISK_UNHEALTHY', { name: 'n2', disk: { ...disk, isHung: true } });
  const ownLinks = NAMES.map((host) => ({ networks: ['storage'], fault: 'large-frames', hosts: [host] }) as const);

  it.each<[string, Situation, string[]]>([
    ['a dead host without VMs', { ...deadHost('n2'), published: downDisk('n2', 2) }, ['warning Host n2 is down.']],
    ['a dead host with a VM', deadHost('n2', 'db'), ['critical Host n2 is down.']],
    [
      'a dead host and a failed disk of another host',
      { ...deadHost('n2'), published: downDisk('n1', 1) },
      ['warning Host n2 is down.', 'warning Disk S1 on n1 is down.'],
    ],
    [
      'a link that stalls a VM on a third host',
      { published: { ...STORAGE_LINK, ...unusable('ceph'), ...downDisk('n2', 2) }, outages: STALLED },
      ['critical The storage link between n1 and n2 is down.'],
    ],
    [
      'a link that one of its ends sees as an unreachable replica',
      {
        unreachable: ['n1'],
        published: { NETWORK_LINK_FAILED: [{ networks: ['management'], fault: 'down', hosts: ['n0', 'n1'] }] },
      },
      ['warning The management link between n0 and n1 is down.'],
    ],
    [
      'a switch',
      { published: { NETWORK_LINK_FAILED: ownLinks } },
      ['warning The storage links of n0, n1, n2 drop large frames.'],
    ],
    [
      'a hung system disk',
      { ...deadHost('n2', 'db'), checks: [...(deadHost('n2').checks ?? []), hungDisk], published: unusable('ceph') },
      ['critical The system disk of n2 does not respond.'],
    ],
    [
      'a slow disk',
      { published: { STORAGE_DISK_SLOW: [{ host: 'n1', osd: 1, disk: 'S1' }] }, outages: STALLED },
      ['critical Disk S1 on n1 is very slow.'],
    ],
    [
      'an unusable pool, which a dead host does not explain',
      {
        ...deadHost('n2'),
        published: unusable('nfs'),
        outages: [{ ...outage('web', 'n0', 'stalled'), pools: ['nfs'] }],
      },
      ['warning Host n2 is down.', 'critical Storage pool nfs is unusable on 1 host.'],
    ],
    [
      'a backup destination',
      {
        checks: [buildHealthCheck('BACKUP_OFF_SITE_FAILING')],
        published: { VM_BACKUP_FAILED: [{ vm: 'db', reason: '' }] },
      },
      [`warning ${buildHealthCheck('BACKUP_OFF_SITE_FAILING').title}`],
    ],
    ['a stall without an explanation', { outages: STALLED }, ['critical VM web is stalled.']],
    [
      'a replica that only a follower misses',
      { unreachable: ['n2'], self: 'n1' },
      ['warning n1 cannot reach the host n2.'],
    ],
  ])('is found for %s', (_title, situation, expected) => {
    const incidents = createCluster().run(70, situation);
    expect(incidents.map(({ severity, title }) => `${severity} ${title}`)).toEqual(expected);
  });
});

describe('an incident', () => {
  it('takes a better diagnosis without a second alert, and keeps it after the end', () => {
    const cluster = createCluster();
    cluster.run(20, { outages: STALLED });
    cluster.run(60, { outages: STALLED, published: STORAGE_LINK });
    const bypass = { STORAGE_BYPASSED: [{ name: 'the link between n1 and n2', hosts: ['n1', 'n2'], disk: null }] };
    expect(cluster.run(300, { published: bypass })).toMatchObject([
      {
        severity: 'warning',
        title: expect.stringMatching(/ This follows the failure of the link between n1 and n2\.$/),
      },
    ]);
    expect(cluster.run(20)).toMatchObject([{ title: 'The link between n1 and n2 has recovered.', isRecovered: true }]);
    expect(cluster.run(20)).toEqual([]);
    expect(cluster.alerts).toEqual([
      'raised critical VM web is stalled.',
      'resolved critical The storage link between n1 and n2 is down.',
    ]);
  });

  it('names the latest action last if a fault returns', () => {
    const cluster = createCluster();
    cluster.run(10, { published: STORAGE_LINK, actions: ['Bypassed.', 'Returned.'] });
    const [incident] = cluster.run(10, { published: STORAGE_LINK, actions: ['Bypassed.', 'Returned.', 'Bypassed.'] });
    expect(incident?.response).toBe('Returned. Bypassed.');
    expect([...cluster.records.values()][0]?.timeline.slice(1)).toMatchObject([{ text: 'Bypassed.' }]);
  });

  it('is not opened for a Ceph daemon that returns within a minute', () => {
    expect(createCluster().run(55, { published: downDisk('n2', 2) })).toEqual([]);
  });

  it('absorbs an incident that turns out to have the same cause', () => {
    const cluster = createCluster();
    cluster.run(20, { outages: STALLED });
    cluster.run(20, { unreachable: ['n1'], outages: STALLED });
    const fault = { networks: ['management', 'storage'], fault: 'down', hosts: ['n1', 'n2'] } as const;
    cluster.run(60, { unreachable: ['n1'], outages: STALLED, published: { NETWORK_LINK_FAILED: [fault] } });
    expect([...cluster.records.values()].map(({ isMerged }) => isMerged)).toEqual([false, true]);
    expect(cluster.history()[0]).toBe('0 to null: The network link between n1 and n2 is down.');
    expect(cluster.alerts).toHaveLength(1);
  });

  it('keeps the VMs that its host has left down when a link of that host fails', () => {
    const cluster = createCluster();
    const outages = [{ ...outage('db', 'n2', 'down'), pools: [] }];
    cluster.run(20, deadHost('n2', 'db'));
    cluster.run(5, { outages });
    const incidents = cluster.run(20, { outages, published: STORAGE_LINK });
    expect(incidents.map(({ cause, vms }) => `${cause.kind} ${vms.length}`)).toEqual(['host 1', 'link 0']);
  });

  it('does not hide a later fault', () => {
    const cluster = createCluster();
    const crashed = [outage('old', 'n2', 'down')];
    cluster.run(200, { outages: crashed });
    cluster.run(200, { outages: [...crashed, outage('new', 'n1', 'down')] });
    cluster.run(30, { ...deadHost('n2'), outages: [...crashed, outage('new', 'n1', 'down')] });
    expect(cluster.alerts).toEqual([
      'raised critical VM old is unavailable.',
      'raised critical VM new is unavailable.',
      'raised warning Host n2 is down.',
    ]);
  });

  it('sends one alert when it gets worse, and none while it flaps', () => {
    const cluster = createCluster();
    for (const outages of [[], STALLED, [], STALLED]) {
      cluster.run(20, { published: STORAGE_LINK, outages });
      cluster.run(25);
    }
    cluster.run(120);
    expect(cluster.alerts.map((alert) => alert.split(' ', 2).join(' '))).toEqual([
      'raised warning',
      'worsened critical',
      'resolved critical',
    ]);
  });

  it('reports a failover, and bounds its timeline', () => {
    const cluster = createCluster();
    const restarts = [{ vm: 'web', from: 'n2', node: 'n0', atMs: START_MS + 11_000 }];
    cluster.run(11, deadHost('n2', 'web'));
    expect(cluster.run(1, { ...deadHost('n2'), restarts })).toMatchObject([
      { severity: 'warning', effect: 'No VM is down.', response: 'web restarted on n0 after 14 s.' },
    ]);
    for (let count = 0; count < 100; count += 1) cluster.run(1, deadHost('n2', `vm-${count}`));
    const [{ timeline = [] } = {}] = cluster.records.values();
    expect([timeline.length, timeline[1]?.text, timeline.at(-1)?.text]).toEqual([
      40,
      'web restarted on n0 after 14 s. No VM is down.',
      '1 VM without HA is down: vm-99.',
    ]);
  });

  it('is not written again while nothing changes', () => {
    const cluster = createCluster();
    cluster.run(300, { ...deadHost('n2', 'db'), published: downDisk('n2', 2) });
    expect(cluster.steps.map(({ kind }) => kind)).toEqual(['put', 'notify']);
  });

  it('waits a minute for a replica that an upgrade restarts', () => {
    const cluster = createCluster();
    const situation = {
      unreachable: ['n2'],
      checks: [{ ...buildHealthCheck('UPGRADE_RUNNING'), severity: 'warning' as const }],
    };
    const countHosts = (seconds: number) =>
      cluster.run(seconds, situation).filter(({ cause }) => cause.kind === 'host').length;
    expect([countHosts(60), countHosts(1)]).toEqual([0, 1]);
  });

  it('is deleted after 200 others have ended', () => {
    const records = [null, ...Array(202).keys()].map(
      (untilMs) => ({ untilMs, sinceMs: 0, current: {}, scope: {}, checks: [{}] }) as IncidentRecord,
    );
    expect(findExcessIncidents(records).map(({ untilMs }) => untilMs)).toEqual([1, 0]);
  });
});

describe('a cause', () => {
  const balancer = (vms: string[], hosts: string[]) => ({
    LOAD_BALANCER_UNHEALTHY: [{ name: 'shop', reason: 'All backends are down.', vms, hosts }],
  });

  it.each<[string, Situation, number]>([
    ['a load balancer whose backends are stopped', { published: balancer([], []) }, 5],
    ['a load balancer whose backends on that host failed earlier', { published: balancer(['web'], ['n2']) }, 10],
    ['a VM on that host that crashed earlier', { outages: [outage('old', 'n2', 'down')] }, 10],
    ['a disk of that host that failed earlier', { published: downDisk('n2', 2) }, 65],
  ])('does not explain %s', (_title, problem, seconds) => {
    const cluster = createCluster();
    cluster.run(seconds, problem);
    const [before] = cluster.history();
    cluster.run(200, { ...deadHost('n2', 'db'), ...problem });
    cluster.run(60, problem);
    expect(cluster.history()).toEqual([before, `${seconds - 3} to ${seconds + 200}: Host n2 is down.`]);
  });

  it.each<[string, Situation, number]>([
    ['a load balancer whose backend ran on it', { published: balancer(['db'], ['n2']) }, 1],
    ['a load balancer on other hosts', { published: balancer(['web'], ['n0']) }, 2],
    ['a VM that waits for the storage', { outages: STALLED }, 1],
    ['a VM that crashes on another host', { outages: [outage('web', 'n0', 'down')] }, 2],
    ['a failed backup of its VM', { published: { VM_BACKUP_FAILED: [{ vm: 'db', reason: '' }] } }, 1],
    ['a failed backup of another VM', { published: { VM_BACKUP_FAILED: [{ vm: 'web', reason: '' }] } }, 2],
  ])('explains only what depends on it: a dead host and later %s', (_title, problem, count) => {
    const cluster = createCluster();
    cluster.run(30, deadHost('n2', 'db'));
    expect(cluster.run(30, { ...deadHost('n2', 'db'), ...problem })).toHaveLength(count);
  });

  it('takes only its own items of a check', () => {
    const cluster = createCluster();
    const failed = (...vms: string[]) => ({ VM_BACKUP_FAILED: vms.map((vm) => ({ vm, reason: 'timeout' })) });
    cluster.run(30, { published: failed('web') });
    const incidents = cluster.run(30, { ...deadHost('n2', 'db'), published: failed('db', 'web') });
    expect(incidents.map(({ title }) => title)).toEqual(['VM web could not be backed up.', 'Host n2 is down.']);
  });

  it('is not a disk while a cable is pulled and plugged in', () => {
    const cluster = createCluster();
    cluster.run(8, { published: downDisk('n2', 2), outages: STALLED });
    cluster.run(100, { ...deadHost('n2'), published: downDisk('n2', 2) });
    cluster.run(10, { published: downDisk('n2', 2) });
    cluster.run(40);
    expect(cluster.steps.map((step) => step.kind === 'put' && step.record.current.nextStep.action)).not.toContain(
      'replace-disk',
    );
    expect(cluster.history()).toEqual(['0 to 118: Host n2 is down.']);
  });

  it('is a disk that stays down after its host has returned', () => {
    const cluster = createCluster();
    cluster.run(100, { ...deadHost('n2'), published: downDisk('n2', 2) });
    expect(cluster.run(70, { published: downDisk('n2', 2) })).toMatchObject([{ nextStep: { action: 'replace-disk' } }]);
  });

  it('is the same while a pool runs low, fills up and is freed', () => {
    const cluster = createCluster();
    const low = { STORAGE_NEARLY_FULL: HEALTH_CHECKS.STORAGE_NEARLY_FULL.example };
    cluster.run(900, { published: low });
    cluster.run(60, {
      published: { STORAGE_FULL: [{ isReserveReleased: false }], ...unusable('ceph') },
      outages: STALLED,
    });
    cluster.run(20, { published: { ...low, ...unusable('ceph') }, outages: STALLED });
    expect(cluster.run(60, { published: low })).toMatchObject([
      { title: 'Replicated storage is running low on space.' },
    ]);
    cluster.run(40);
    expect(cluster.history()).toEqual(['0 to 1040: Replicated storage is full.']);
  });

  it('gets a new incident after the end of the last one, which never changes', () => {
    const cluster = createCluster();
    cluster.run(60, deadHost('n2', 'db'));
    expect(cluster.run(31)).toEqual([]);
    const [ended] = structuredClone([...cluster.records.values()]);
    cluster.run(20, { published: balancer(['db'], ['n2']) });
    cluster.run(20, deadHost('n2'));
    expect([...cluster.records.values()][0]).toEqual(ended);
    expect(cluster.history().at(-1)).toBe('108 to null: Host n2 is down.');
  });

  it('is a frozen process, once its restart explains a silent host', () => {
    const cluster = createCluster();
    cluster.run(12, { unreachable: ['n2'] });
    cluster.run(20, { published: { HOST_PROCESS_FROZE: [{ host: 'n2', detail: '' }] } });
    cluster.run(31);
    expect(cluster.history()).toEqual(['-3 to 32: A process of Quorate froze on host n2.']);
  });

  it('has one incident for the VMs of a large host', () => {
    const vms = Array.from({ length: 2_000 }, (_, index) => `vm-${index}`);
    expect(createCluster().run(5, deadHost('n2', ...vms))).toHaveLength(1);
  });
});

describe('an outage of the whole control plane', () => {
  const gap = (name: string, startedAgoMs: number, state: LeaderGap['state'] = 'alone') => ({
    name,
    atMs: 500_000,
    gap: { startedAgoMs, endedAgoMs: 1_000, state },
  });

  it('is the time in which no voter of the new quorum had a leader', () => {
    expect(findDowntime([gap('n0', 400_000), gap('n1', 100_000, 'off')], 3)).toEqual({
      sinceMs: 400_000,
      untilMs: 499_000,
      reason: 'n1 was off',
    });
    expect(findDowntime([gap('n0', 400_000), { name: 'n1', atMs: 500_000, gap: null }], 3)).toBeNull();
    expect(findDowntime([gap('n0', 400_000)], 3)).toBeUndefined();
  });

  it('is recorded afterward, with the VMs and the host that return late', () => {
    const cluster = createCluster();
    const downtime = { sinceMs: START_MS - 170_000, untilMs: START_MS, reason: 'n0, n1 were off' };
    const open = cluster.run(100, { ...deadHost('n2'), downtime, outages: [outage('web', 'n0', 'down')] });
    expect(open).toMatchObject([{ title: 'Host n2 is down.', nextStep: { action: 'replace-host' } }]);
    cluster.run(40, { downtime });
    expect(cluster.history()).toEqual(['-170 to 100: The control plane was down, because n0, n1 were off.']);
    expect([...cluster.records.values()].map((record) => toIncident(record).effect)).toEqual([
      expect.stringMatching(/^For 3 min, the API accepted no changes.* web\.$/),
    ]);
  });

  it('does not count a slow election after the return as another outage', () => {
    const cluster = createCluster();
    cluster.run(12, { downtime: { sinceMs: START_MS - 70_000, untilMs: START_MS, reason: 'n0 was off' } });
    cluster.run(20, { downtime: { sinceMs: START_MS + 4_000, untilMs: cluster.now(), reason: '' } });
    expect(cluster.history()).toEqual(['-70 to 0: The control plane was down, because n0 was off.']);
  });

  it('starts with the loss of the leader, although the replicas report that later', () => {
    const cluster = createCluster();
    cluster.run(20, { unreachable: ['n1', 'n2'] });
    cluster.run(31, { downtime: { sinceMs: START_MS - 10_000, untilMs: cluster.now(), reason: 'etcd had no leader' } });
    expect(cluster.history()).toEqual(['-10 to 20: The control plane was down, because etcd had no leader.']);
  });

  it('is one incident if it comes and goes', () => {
    const cluster = createCluster();
    for (let count = 0; count < 6; count += 1) {
      const sinceMs = cluster.now();
      cluster.run(30, { unreachable: ['n1', 'n2'] });
      cluster.run(22, { downtime: { sinceMs, untilMs: cluster.now(), reason: 'the network was down' } });
    }
    cluster.run(120);
    expect(cluster.history()).toEqual(['-3 to 290: The control plane was down, because the network was down.']);
    expect([...cluster.records.values()][0]?.downtimes).toMatchObject({ count: 6, totalMs: 180_000 });
  });
});

describe('a lost quorum', () => {
  it('is its own incident, is sent immediately, and records each event once', () => {
    const cluster = createCluster();
    cluster.run(20, { unreachable: ['n2'] });
    cluster.run(1, { unreachable: ['n1', 'n2'] });
    expect(cluster.alerts).toEqual([
      'raised warning n2 is unreachable.',
      expect.stringMatching(/^raised critical Quorum/),
    ]);
    cluster.run(1, { unreachable: ['n2'] });
    cluster.run(1);
    expect(cluster.events()).toEqual([
      ...['member.lost n2', 'member.lost n1', 'quorum.lost cluster'],
      ...['member.returned n1', 'quorum.regained cluster', 'member.returned n2'],
    ]);
  });

  it('is recorded once if both sides of a partition write it', () => {
    const [first, second] = ['n0', 'n2'].map((self) => {
      const cluster = createCluster();
      cluster.run(1, { self, unreachable: NAMES.filter((name) => name !== self) });
      return cluster;
    });
    const step = second?.steps[0] as IncidentStep;
    expect([first?.records.has(step.id), applyStep(first?.records.get(step.id), step)]).toEqual([true, null]);
  });

  it('leaves no events if only this replica was partitioned, and no incident unless an alert was sent', () => {
    const cluster = createCluster();
    cluster.run(1, { unreachable: ['n1', 'n2'] });
    expect(filterStepsWithoutLeader(cluster.steps, true)).toMatchObject([{ events: [] }, { kind: 'notify' }]);
    expect(filterStepsWithoutLeader(cluster.steps.slice(0, 1), true)).toEqual([]);
  });
});

describe('an alert channel', () => {
  const quiet = { from: '11:00', to: '13:00', timeZone: 'UTC' };
  const mute = { v: 1, code: 'HOST_DOWN', subject: null, untilMs: START_MS + 25_000, reason: '', by: '' } as const;

  it.each<[string, Options, string[]]>([
    [
      'only the critical part if that is its severity',
      { channel: { severity: 'critical' } },
      ['raised critical', 'resolved critical'],
    ],
    ['only the critical part during quiet hours', { channel: { quiet } }, ['raised critical', 'resolved critical']],
    ['an alert when its mute expires', { mutes: [mute] }, ['raised critical', 'resolved critical']],
    ['nothing about a muted incident', { mutes: [{ ...mute, untilMs: START_MS + 60_000 }] }, []],
  ])('receives %s', (_title, options, expected) => {
    const cluster = createCluster(options);
    cluster.run(20, deadHost('n2'));
    cluster.run(20, deadHost('n2', 'db'));
    cluster.run(31);
    expect(cluster.alerts.map((alert) => alert.split(' ', 2).join(' '))).toEqual(expected);
  });

  it.each([
    ['2026-01-10T20:59:00Z', false],
    ['2026-01-10T21:00:00Z', true],
    ['2026-01-10T23:30:00Z', true],
    ['2026-01-11T06:00:00Z', false],
    ['2026-07-10T20:00:00Z', true],
    ['2026-07-11T05:00:00Z', false],
  ])('with quiet hours from 22:00 to 07:00 in Berlin is quiet at %s: %s', (at, expected) => {
    expect(isQuiet({ from: '22:00', to: '07:00', timeZone: 'Europe/Berlin' }, Date.parse(at))).toBe(expected);
  });
});
