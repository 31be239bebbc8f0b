/**
 * Validates what the configuration schema cannot: rules that involve several keys, and the formats of addresses.
 *
 * The rules are pure, and never access files, the network or the clock. Each message is printed after `key = value: `,
 * and names any other key that is involved.
 */
import { FINGERPRINT_RULE, isFingerprint } from '../join/fingerprint';
import { parseJoinToken } from '../join/token';
import { parsePlainUrl } from '../text/address';
import { formatDuration } from '../text/duration';
import type { RuleProblem } from './rule-problem';
import { checkAccess } from './rules-access';
import { checkBackup } from './rules-backup';
import { checkEtcd } from './rules-etcd';
import { checkListeners } from './rules-listeners';
import { checkOffSite } from './rules-off-site';
import type { Config } from './schema';
import { checkVirtualIp } from './virtual-ip';

/** Returns all rule violations of a configuration. The list is empty if the configuration is valid. */
export const checkRules = (config: Config): RuleProblem[] => [
  ...checkEtcd(config),
  ...checkClusterJoin(config),
  ...checkListeners(config),
  ...checkVirtualIp(config),
  ...checkFiles(config),
  ...checkMembership(config),
  ...checkAccess(config),
  ...checkBackup(config),
  ...checkOffSite(config),
];

const CP_URL_RULE = 'must be a comma-separated list of replica listener URLs (https://host:port, port 8443 by default)';
/** The allowed range of `cluster_join.timeout`. */
const JOIN_TIMEOUT_MS = { min: 1000, max: 3_600_000 };

type JoinBlock = NonNullable<Config['cluster_join']>;

const checkClusterJoin = ({ etcd, cluster_join: join }: Config): RuleProblem[] => {
  const isJoin = etcd.mode === 'join';
  if (join)
    return [
      ...checkCpUrl(join),
      ...checkFingerprint(join, isJoin),
      ...checkToken(join, isJoin),
      ...checkJoinTimeout(join),
    ];
  if (!isJoin) return [];
  return [
    {
      key: 'cluster_join',
      value: undefined,
      rule: 'is required in join mode. Set cp_url, ca_fingerprint, and either token_path or token',
      related: ['etcd.mode'],
    },
  ];
};

const checkCpUrl = ({ cp_url: value }: JoinBlock): RuleProblem[] => {
  const problem = (rule: string): RuleProblem[] => [{ key: 'cluster_join.cp_url', value, rule, related: [] }];
  const urls = value.split(',').map((text) => parsePlainUrl(text.trim()));
  if (urls.some((url) => url === null || url.rest !== '')) return problem(CP_URL_RULE);
  if (urls.some((url) => url?.scheme !== 'https'))
    return problem(`must use https to protect the join token. The value ${CP_URL_RULE}`);
  return [];
};

const checkFingerprint = ({ ca_fingerprint: value }: JoinBlock, isJoin: boolean): RuleProblem[] => {
  const key = 'cluster_join.ca_fingerprint';
  if (value !== undefined) return isFingerprint(value) ? [] : [{ key, value, rule: FINGERPRINT_RULE, related: [] }];
  if (!isJoin) return [];
  return [
    {
      key,
      value,
      rule: 'is required in join mode; otherwise an attacker could impersonate the cluster and steal the join token',
      related: ['etcd.mode'],
    },
  ];
};

const checkToken = ({ token, token_path: path }: JoinBlock, isJoin: boolean): RuleProblem[] => {
  const keys = { token: 'cluster_join.token', path: 'cluster_join.token_path' };
  const problems: RuleProblem[] = [];
  if (token !== undefined && path !== undefined)
    problems.push({
      key: keys.token,
      value: token,
      rule: `cannot be set together with ${keys.path}`,
      related: [keys.path],
    });
  if (token === undefined && path === undefined && isJoin)
    problems.push({
      key: keys.path,
      value: undefined,
      rule: `is required in join mode unless ${keys.token} is set`,
      related: ['etcd.mode', keys.token],
    });
  if (token !== undefined && !parseJoinToken(token).ok)
    problems.push({
      key: keys.token,
      value: token,
      rule: 'is not a valid join token (qrt_join_…); check that you copied the whole token correctly',
      related: [],
    });
  if (path?.startsWith('qrt_'))
    problems.push({
      key: keys.path,
      value: path,
      rule: 'must be the path of a file that contains the token, not the token itself',
      related: [],
    });
  return problems;
};

const checkJoinTimeout = ({ timeout }: JoinBlock): RuleProblem[] =>
  timeout >= JOIN_TIMEOUT_MS.min && timeout <= JOIN_TIMEOUT_MS.max
    ? []
    : [{ key: 'cluster_join.timeout', value: formatDuration(timeout), rule: 'must be between 1s and 1h', related: [] }];

const checkFiles = ({ data_dir, etcd, cluster_ca: ca }: Config): RuleProblem[] => {
  const problems: RuleProblem[] = [];
  if (etcd.data_dir !== undefined && trimSlash(etcd.data_dir) === trimSlash(data_dir))
    problems.push({
      key: 'etcd.data_dir',
      value: etcd.data_dir,
      rule: 'must not be data_dir itself, because the whole etcd data directory is moved when this host joins a cluster',
      related: ['data_dir'],
    });
  if (ca.cert_file !== undefined && ca.cert_file === ca.key_file)
    problems.push({
      key: 'cluster_ca.key_file',
      value: ca.key_file,
      rule: 'must not be the same file as cluster_ca.cert_file',
      related: ['cluster_ca.cert_file'],
    });
  if ((ca.cert_file === undefined) !== (ca.key_file === undefined)) {
    const [missing, present] =
      ca.cert_file === undefined ? (['cert_file', 'key_file'] as const) : (['key_file', 'cert_file'] as const);
    problems.push({
      key: `cluster_ca.${missing}`,
      value: undefined,
      rule: `must be set together with cluster_ca.${present}`,
      related: [`cluster_ca.${present}`],
    });
  }
  return problems;
};

/** A shorter interval only adds load on the leader, and a longer one keeps learners waiting. */
const PROMOTE_INTERVAL_MS = { min: 100, max: 600_000 };

const checkMembership = ({ membership }: Config): RuleProblem[] => {
  const problems: RuleProblem[] = [];
  const { promote_interval: intervalMs, evict_after: evictAfterMs } = membership;
  if (intervalMs < PROMOTE_INTERVAL_MS.min || intervalMs > PROMOTE_INTERVAL_MS.max)
    problems.push({
      key: 'membership.promote_interval',
      value: formatDuration(intervalMs),
      rule: 'must be between 100ms and 10m',
      related: [],
    });
  if (evictAfterMs <= intervalMs)
    problems.push({
      key: 'membership.evict_after',
      value: formatDuration(evictAfterMs),
      rule: `must be longer than membership.promote_interval (${formatDuration(intervalMs)}); otherwise a learner would be evicted before it could be promoted`,
      related: ['membership.promote_interval'],
    });
  return problems;
};

const trimSlash = (path: string): string => path.replace(/(?<!\/)\/+$/, '');
