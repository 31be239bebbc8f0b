import { MemberNameSchema } from '../cluster/member';
import { isWildcardHost, normalizeUrl, parsePlainUrl } from '../text/address';
import { formatDuration } from '../text/duration';
import { type InitialMember, parseInitialCluster } from './initial-cluster';
import type { RuleProblem } from './rule-problem';
import type { Config } from './schema';

type Etcd = Config['etcd'];

/** Validates the `etcd` settings: the URLs, the Raft timers, the member list for bootstrap mode, and `restore_from`. */
export const checkEtcd = ({ etcd }: Config): RuleProblem[] => [
  ...checkPeerUrl(etcd),
  ...checkClientUrl(etcd),
  ...checkTimers(etcd),
  ...checkInitialCluster(etcd),
  ...checkRestoreFrom(etcd),
];

/** Returns the rule that a peer URL violates, or null if it is valid. etcd accepts only scheme, host and port. */
const findPeerUrlViolation = (text: string, { allowsAuto }: { readonly allowsAuto: boolean }): string | null => {
  const url = parsePlainUrl(text);
  if (!url) return `must be https://host:port, for example https://10.0.0.12:2380${allowsAuto ? ', or auto' : ''}`;
  if (url.scheme !== 'https') return 'must use https, because peer traffic always uses mutual TLS';
  if (url.rest !== '') return `must not contain a path (found "${url.rest}")`;
  if (isWildcardHost(url.host)) return 'must be an address that the other replicas can reach, not a wildcard address';
  if (url.port === 0) return 'must specify a nonzero port';
  return null;
};

const checkPeerUrl = ({ peer_url: value }: Etcd): RuleProblem[] => {
  const rule = value === 'auto' ? null : findPeerUrlViolation(value, { allowsAuto: true });
  return rule === null ? [] : [{ key: 'etcd.peer_url', value, rule, related: [] }];
};

const checkClientUrl = ({ client_url: value }: Etcd): RuleProblem[] => {
  const problem = (rule: string): RuleProblem[] => [{ key: 'etcd.client_url', value, rule, related: [] }];
  const url = parsePlainUrl(value);
  if (url?.rest !== '' || !['http', 'https'].includes(url.scheme))
    return problem('must be a URL with a host and a port, for example https://127.0.0.1:2379');
  if (url.port === 0) return problem('must specify a nonzero port');
  return [];
};

/** etcd rejects election timeouts above 50 s (`maxElectionMs` in its embed/config.go). */
const ELECTION_MAX_MS = 50_000;
/** With a shorter heartbeat interval, a busy host alone can make the leader appear dead. */
const HEARTBEAT_MIN_MS = 10;

const checkTimers = (etcd: Etcd): RuleProblem[] => {
  const { heartbeat_interval: heartbeatMs, election_timeout: electionMs } = etcd;
  const heartbeatKey = 'etcd.heartbeat_interval';
  const electionKey = 'etcd.election_timeout';
  if (heartbeatMs === undefined && electionMs === undefined) return [];
  if (heartbeatMs === undefined)
    return [
      { key: heartbeatKey, value: undefined, rule: `must be set together with ${electionKey}`, related: [electionKey] },
    ];
  if (electionMs === undefined)
    return [
      {
        key: electionKey,
        value: undefined,
        rule: `must be set together with ${heartbeatKey}`,
        related: [heartbeatKey],
      },
    ];
  const problems: RuleProblem[] = [];
  if (heartbeatMs < HEARTBEAT_MIN_MS)
    problems.push({
      key: heartbeatKey,
      value: formatDuration(heartbeatMs),
      rule: `must be at least ${HEARTBEAT_MIN_MS}ms`,
      related: [],
    });
  if (electionMs > ELECTION_MAX_MS)
    problems.push({
      key: electionKey,
      value: formatDuration(electionMs),
      rule: `must be at most ${formatDuration(ELECTION_MAX_MS)}, the maximum that etcd accepts`,
      related: [],
    });
  if (electionMs <= 5 * heartbeatMs) {
    const rule = `must be more than 5 × ${heartbeatKey} (5 × ${formatDuration(heartbeatMs)} = ${formatDuration(5 * heartbeatMs)}); otherwise a few late heartbeats would trigger an election`;
    problems.push({ key: electionKey, value: formatDuration(electionMs), rule, related: [heartbeatKey] });
  }
  return problems;
};

/**
 * Allows `restore_from` only in single mode. A joining replica gets its data from the cluster, and several replicas
 * that each restored the snapshot would form separate clusters.
 */
const checkRestoreFrom = ({ mode, restore_from: value }: Etcd): RuleProblem[] => {
  const problem = (rule: string): RuleProblem[] => [{ key: 'etcd.restore_from', value, rule, related: ['etcd.mode'] }];
  if (value === undefined) return [];
  if (mode !== 'single')
    return problem(
      `cannot be set when etcd.mode is ${mode}. Restore one replica in single mode, then join the others to it`,
    );
  return value.startsWith('/') ? [] : problem('must be the absolute path of an etcd snapshot file');
};

const INITIAL_CLUSTER_KEY = 'etcd.initial_cluster';

const checkInitialCluster = (etcd: Etcd): RuleProblem[] => {
  const { mode, initial_cluster: value } = etcd;
  const related = ['etcd.mode'];
  if (mode === 'bootstrap' && value === undefined)
    return [
      {
        key: INITIAL_CLUSTER_KEY,
        value,
        rule: 'is required in bootstrap mode. List all members, for example "n0=https://10.0.0.10:2380,n1=https://10.0.0.11:2380"',
        related,
      },
    ];
  if (value === undefined) return [];
  const problems: RuleProblem[] = [];
  if (mode !== 'bootstrap') {
    const reason =
      mode === 'join'
        ? 'a joining replica gets the member list from the cluster'
        : 'the first replica starts alone and the others join it later';
    problems.push({
      key: INITIAL_CLUSTER_KEY,
      value,
      rule: `cannot be set when etcd.mode is ${mode}, because ${reason}`,
      related,
    });
  }
  const members = parseInitialCluster(value);
  if (!members)
    return [
      ...problems,
      {
        key: INITIAL_CLUSTER_KEY,
        value,
        rule: 'must be a comma-separated list with one name=https://host:port entry per member',
        related: [],
      },
    ];
  problems.push(...checkEntries(members, value));
  if (mode === 'bootstrap') problems.push(...checkSelf(members, etcd));
  return problems;
};

const checkEntries = (members: readonly InitialMember[], value: string): RuleProblem[] => {
  const rules: string[] = [];
  for (const { name, peerUrl } of members) {
    if (!MemberNameSchema.safeParse(name).success)
      rules.push(`"${name}" is not a valid member name (at most 63 letters, digits, ".", "_" or "-")`);
    const rule = findPeerUrlViolation(peerUrl, { allowsAuto: false });
    if (rule !== null) rules.push(`the URL of ${name} ("${peerUrl}") ${rule}`);
  }
  for (const name of findDuplicates(members.map((member) => member.name)))
    rules.push(`the name ${name} appears more than once`);
  for (const url of findDuplicates(members.map((member) => normalizeUrl(member.peerUrl))))
    rules.push(`the URL ${url} appears more than once`);
  return rules.map((rule) => ({ key: INITIAL_CLUSTER_KEY, value, rule, related: [] }));
};

const checkSelf = (members: readonly InitialMember[], etcd: Etcd): RuleProblem[] => {
  const self = members.find((member) => member.name === etcd.name);
  const related = ['etcd.mode', 'etcd.name', INITIAL_CLUSTER_KEY];
  if (!self)
    return [
      {
        key: INITIAL_CLUSTER_KEY,
        value: etcd.initial_cluster,
        rule: `must include this member: etcd.name is ${etcd.name}, but the list contains ${members.map(({ name }) => name).join(', ')}`,
        related,
      },
    ];
  if (etcd.peer_url === 'auto' && isCompatibleWithAuto(self.peerUrl)) return [];
  if (normalizeUrl(self.peerUrl) === normalizeUrl(etcd.peer_url)) return [];
  return [
    {
      key: 'etcd.peer_url',
      value: etcd.peer_url,
      rule: `must match the URL of ${etcd.name} in ${INITIAL_CLUSTER_KEY} (${self.peerUrl})`,
      related,
    },
  ];
};

/**
 * Returns true if `peer_url: auto` could produce this URL, which requires an IP address and the default port. The
 * replica can then start with the listed URL and follow the host's address afterward.
 */
const isCompatibleWithAuto = (peerUrl: string): boolean => {
  const url = parsePlainUrl(peerUrl);
  return url?.port === 2380 && (url.host.includes(':') || /^[\d.]+$/.test(url.host));
};

const findDuplicates = (texts: readonly string[]): string[] => [
  ...new Set(texts.filter((text, index) => texts.indexOf(text) !== index)),
];
