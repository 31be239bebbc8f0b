/** Rules of what leaves the hosts of the cluster: copies in an object store, and signs of life. */
import { isLoopbackHost, withoutBrackets } from './address';
import type { S3Config } from './off-site-schema';
import type { RuleProblem } from './rule-problem';
import type { Config } from './schema';

/** Whether anybody answers there is seen when it is used. */
export const checkOffSite = ({ workers: { backup } }: Config): RuleProblem[] => {
  const { s3, ping_url: pingUrl, enabled } = backup;
  const problems: RuleProblem[] = s3 === undefined ? [] : [...checkBucket(s3), ...checkSecret(s3)];
  if (pingUrl !== undefined) {
    problems.push(...checkPingUrl(pingUrl));
    const related = ['workers.backup.enabled'];
    if (!enabled)
      problems.push({
        key: PING,
        value: pingUrl,
        rule: 'requires workers.backup.enabled, because the URL is only requested after a backup',
        related,
      });
  }
  return problems;
};

/** Of an object store all but its secret. */
export const checkBucket = (s3: Pick<S3Config, 'endpoint' | 'bucket' | 'prefix'>): RuleProblem[] => [
  ...checkEndpoint(s3),
  ...checkNames(s3),
];

const PING = 'workers.backup.ping_url';
const keyOf = (name: keyof S3Config): string => `workers.backup.s3.${name}`;

/** Https, or http that does not leave this host; null: it is neither. */
const safeUrl = (value: string): URL | null => {
  if (!URL.canParse(value)) return null;
  const url = new URL(value);
  if (url.protocol === 'https:') return url;
  return url.protocol === 'http:' && isLoopbackHost(withoutBrackets(url.hostname)) ? url : null;
};

export const checkPingUrl = (value: string): RuleProblem[] =>
  safeUrl(value) === null
    ? [{ key: PING, value, rule: 'must be an https URL (http is allowed only for loopback addresses)', related: [] }]
    : [];

const checkEndpoint = ({ endpoint: value }: Pick<S3Config, 'endpoint'>): RuleProblem[] => {
  const problem = (rule: string): RuleProblem[] => [{ key: keyOf('endpoint'), value, rule, related: [] }];
  const url = safeUrl(value);
  if (url === null)
    return problem(
      'must be an https URL, so that backups are encrypted in transit (http is allowed only for loopback addresses)',
    );
  if (url.username !== '' || url.password !== '')
    return [
      {
        key: keyOf('endpoint'),
        value: url.origin,
        rule: 'must not contain a username or password; use access_key_id and secret_access_key instead',
        related: [],
      },
    ];
  return url.search === '' && url.hash === '' && url.pathname === '/'
    ? []
    : problem('must not contain a path or query string; use bucket and prefix instead');
};

const checkNames = ({ bucket, prefix }: Pick<S3Config, 'bucket' | 'prefix'>): RuleProblem[] => {
  const problems: RuleProblem[] = [];
  if (!/^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/.test(bucket))
    problems.push({
      key: keyOf('bucket'),
      value: bucket,
      rule: 'must be a valid bucket name (3 to 63 lowercase letters, digits, dots or hyphens)',
      related: [],
    });
  if (prefix !== '' && !/^([A-Za-z0-9!_.*'()-]+\/)+$/.test(prefix))
    problems.push({
      key: keyOf('prefix'),
      value: prefix,
      rule: 'must be empty or a relative path that ends with a slash, for example "backups/quorate/"',
      related: [],
    });
  if (prefix.split('/').some((part) => part === '.' || part === '..'))
    problems.push({
      key: keyOf('prefix'),
      value: prefix,
      rule: 'must not contain "." or ".." as a path segment',
      related: [],
    });
  return problems;
};

const checkSecret = ({ secret_access_key: secret, secret_access_key_path: path }: S3Config): RuleProblem[] => {
  const keys = { secret: keyOf('secret_access_key'), path: keyOf('secret_access_key_path') };
  if (secret !== undefined && path !== undefined)
    return [
      { key: keys.secret, value: secret, rule: `cannot be set together with ${keys.path}`, related: [keys.path] },
    ];
  if (secret !== undefined || path !== undefined) return [];
  return [
    { key: keys.path, value: undefined, rule: `is required unless ${keys.secret} is set`, related: [keys.secret] },
  ];
};
