/** Validation rules for the backup settings that contact external services: the object store and the monitoring URL. */
import { isLoopbackHost, withoutBrackets } from '../text/address';
import type { S3Config } from './off-site-schema';
import type { RuleProblem } from './rule-problem';
import type { Config } from './schema';

/** Validates `workers.backup.s3` and `workers.backup.ping_url`. It does not check whether the servers are reachable. */
export const checkOffSite = ({ workers: { backup } }: Config): RuleProblem[] => {
  const { s3, ping_url: pingUrl, enabled } = backup;
  const problems: RuleProblem[] = s3 === undefined ? [] : [...checkBucket(s3), ...checkSecret(s3)];
  if (pingUrl !== undefined) {
    problems.push(...checkPingUrl(pingUrl));
    const related = ['workers.backup.enabled'];
    if (!enabled)
      problems.push({
        key: PING_URL_KEY,
        value: pingUrl,
        rule: 'requires workers.backup.enabled, because the URL is only requested after a backup',
        related,
      });
  }
  return problems;
};

/** Validates the endpoint, bucket name and prefix of an object store. */
export const checkBucket = (s3: Pick<S3Config, 'endpoint' | 'bucket' | 'prefix'>): RuleProblem[] => [
  ...checkEndpoint(s3),
  ...checkNames(s3),
];

const PING_URL_KEY = 'workers.backup.ping_url';
const s3Key = (name: keyof S3Config): string => `workers.backup.s3.${name}`;

/** Parses an HTTPS URL, or an HTTP URL with a loopback host. Returns null for anything else. */
const parseSecureUrl = (value: string): URL | null => {
  if (!URL.canParse(value)) return null;
  const url = new URL(value);
  if (url.protocol === 'https:') return url;
  return url.protocol === 'http:' && isLoopbackHost(withoutBrackets(url.hostname)) ? url : null;
};

/** Checks that the monitoring URL uses HTTPS or a loopback address. */
export const checkPingUrl = (value: string): RuleProblem[] =>
  parseSecureUrl(value) === null
    ? [
        {
          key: PING_URL_KEY,
          value,
          rule: 'must be an https URL (http is allowed only for loopback addresses)',
          related: [],
        },
      ]
    : [];

const checkEndpoint = ({ endpoint: value }: Pick<S3Config, 'endpoint'>): RuleProblem[] => {
  const problem = (rule: string): RuleProblem[] => [{ key: s3Key('endpoint'), value, rule, related: [] }];
  const url = parseSecureUrl(value);
  if (url === null)
    return problem(
      'must be an https URL, so that backups are encrypted in transit (http is allowed only for loopback addresses)',
    );
  if (url.username !== '' || url.password !== '')
    return [
      {
        key: s3Key('endpoint'),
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
      key: s3Key('bucket'),
      value: bucket,
      rule: 'must be a valid bucket name (3 to 63 lowercase letters, digits, dots or hyphens)',
      related: [],
    });
  if (prefix !== '' && !/^([A-Za-z0-9!_.*'()-]+\/)+$/.test(prefix))
    problems.push({
      key: s3Key('prefix'),
      value: prefix,
      rule: 'must be empty or a relative path that ends with a slash, for example "backups/quorate/"',
      related: [],
    });
  if (prefix.split('/').some((part) => part === '.' || part === '..'))
    problems.push({
      key: s3Key('prefix'),
      value: prefix,
      rule: 'must not contain "." or ".." as a path segment',
      related: [],
    });
  return problems;
};

const checkSecret = ({ secret_access_key: secret, secret_access_key_path: path }: S3Config): RuleProblem[] => {
  const keys = { secret: s3Key('secret_access_key'), path: s3Key('secret_access_key_path') };
  if (secret !== undefined && path !== undefined)
    return [
      { key: keys.secret, value: secret, rule: `cannot be set together with ${keys.path}`, related: [keys.path] },
    ];
  if (secret !== undefined || path !== undefined) return [];
  return [
    { key: keys.path, value: undefined, rule: `is required unless ${keys.secret} is set`, related: [keys.secret] },
  ];
};
