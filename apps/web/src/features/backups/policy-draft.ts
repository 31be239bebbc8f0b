/**
 * Converts between the backup policy and the values of its form, and formats rules for display. The server validates
 * the rules in the same way as a configuration file, so this file checks only that numbers can be parsed.
 */

import type { BackupPolicy, SetBackupPolicy } from '@quorate/core/api/backup-policy';
import { MIB } from '@quorate/core/units';
import { toNumber } from '../../components/form/form-rules';
import { formatBytes } from '../../lib/format';

export type Rules = BackupPolicy['rules'];
type NumberRule = { [Rule in keyof Rules]: Rules[Rule] extends number ? Rule : never }[keyof Rules];
/** The rules as form values, with numbers as strings. */
export type PolicyDraft = Omit<Rules, NumberRule> & Readonly<Record<NumberRule, string>>;
export type RuleProblems = Partial<Record<keyof Rules, string>>;

const NUMBER_RULES = [
  'retention',
  'keep_hourly',
  'keep_daily',
  'keep_weekly',
  'keep_monthly',
] as const satisfies readonly NumberRule[];

/** The display label of each rule. */
export const ruleNames: Record<keyof Rules, string> = {
  enabled: 'Scheduled backups',
  interval: 'Interval',
  retention: 'Keep last',
  keep_hourly: 'Keep hourly',
  keep_daily: 'Keep daily',
  keep_weekly: 'Keep weekly',
  keep_monthly: 'Keep monthly',
  time_zone: 'Time zone',
  per_replica: 'Run on',
  copies: 'Copies on other hosts',
  target_age: 'Target age',
  compression: 'Compression',
  encryption: 'Encryption',
  rate_limit: 'Bandwidth limit (MiB/s)',
};
const RULES = Object.keys(ruleNames) as (keyof Rules)[];

export const toPolicyDraft = (rules: Rules): PolicyDraft => ({
  ...rules,
  retention: String(rules.retention),
  keep_hourly: String(rules.keep_hourly),
  keep_daily: String(rules.keep_daily),
  keep_weekly: String(rules.keep_weekly),
  keep_monthly: String(rules.keep_monthly),
  rate_limit: String(rules.rate_limit / MIB),
});

/** Converts form values to rules. Reports a problem only for a numeric field that is not a valid number. */
export const parsePolicyDraft = (
  draft: PolicyDraft,
): { readonly ok: true; readonly rules: Rules } | { readonly ok: false; readonly problems: RuleProblems } => {
  const invalidRules = NUMBER_RULES.filter((rule) => !/^\d{1,15}$/.test(draft[rule].trim()));
  const rateLimit = Math.round(toNumber(draft.rate_limit) * MIB);
  const problems: RuleProblems = {
    ...Object.fromEntries(invalidRules.map((rule) => [rule, 'Enter a whole number.'])),
    ...(!(Number.isSafeInteger(rateLimit) && rateLimit >= 0) && { rate_limit: 'Enter a number such as 50 or 0.5.' }),
  };
  if (Object.keys(problems).length > 0) return { ok: false, problems };
  const number = (rule: NumberRule): number => Number(draft[rule]);
  return {
    ok: true,
    rules: {
      ...draft,
      interval: draft.interval.trim(),
      target_age: draft.target_age.trim(),
      time_zone: draft.time_zone.trim(),
      retention: number('retention'),
      keep_hourly: number('keep_hourly'),
      keep_daily: number('keep_daily'),
      keep_weekly: number('keep_weekly'),
      keep_monthly: number('keep_monthly'),
      rate_limit: rateLimit,
    },
  };
};

/**
 * Converts the `issues` of a server validation error to a message for each rule. Issues about other fields are ignored.
 */
export const toRuleProblems = (issues: unknown): RuleProblems => {
  if (!Array.isArray(issues)) return {};
  const entries = issues.flatMap((issue: { readonly path?: unknown; readonly message?: unknown }) =>
    RULES.some((rule) => rule === issue.path)
      ? [
          [
            String(issue.path),
            `The value ${String(issue.message)}.`.replace(/^The value (?!must |is )(.)/, (_, first: string) =>
              first.toUpperCase(),
            ),
          ],
        ]
      : [],
  );
  return Object.fromEntries(entries);
};

export const isSameRules = (a: Rules, b: Rules): boolean => RULES.every((rule) => a[rule] === b[rule]);

/** Formats the value of a rule for display. */
export const formatRuleValue = (rules: Rules, rule: keyof Rules): string => {
  const value = rules[rule];
  if (rule === 'per_replica') return value === true ? 'every host' : 'one host';
  if (rule === 'rate_limit') return value === 0 ? 'no limit' : formatBytes(Number(value));
  if (typeof value === 'boolean') return value ? 'on' : 'off';
  return String(value);
};

/** A rule whose edited value differs from the current policy, with both values formatted for display. */
export type RuleChange = {
  readonly rule: keyof Rules;
  readonly name: string;
  readonly current: string;
  readonly edited: string;
};

/** Lists the rules whose edited value differs from the current policy. */
export const diffRules = (current: Rules, edited: Rules): readonly RuleChange[] =>
  RULES.filter((rule) => current[rule] !== edited[rule]).map((rule) => ({
    rule,
    name: ruleNames[rule],
    current: formatRuleValue(current, rule),
    edited: formatRuleValue(edited, rule),
  }));

/** The backup destinations: the local directory, the object store and the host of the heartbeat URL. */
type Destinations = BackupPolicy['place'];
export type DestinationChange = Pick<SetBackupPolicy, 'dir' | 's3' | 'ping_url'>;

/**
 * The destinations as form values. An empty `endpoint` means no object store. The stored `secret` and `pingUrl` are
 * never displayed, so an empty value leaves them unchanged.
 */
export type DestinationDraft = Readonly<
  Record<'dir' | 'endpoint' | 'bucket' | 'region' | 'prefix' | 'accessKeyId' | 'secret' | 'pingUrl', string>
> & {
  readonly isContinuous: boolean;
};

/** The value that the user enters to remove the heartbeat URL. */
export const NO_PING = 'none';

export const toDestinationDraft = ({ dir, s3 }: Destinations): DestinationDraft => ({
  dir: dir ?? '',
  endpoint: s3?.endpoint ?? '',
  bucket: s3?.bucket ?? '',
  region: s3?.region ?? 'us-east-1',
  prefix: s3?.prefix ?? '',
  accessKeyId: s3?.access_key_id ?? '',
  secret: '',
  pingUrl: '',
  isContinuous: s3?.continuous === true,
});

/** Returns only the destination settings that changed. The server keeps all other settings, including secrets. */
export const getDestinationChange = (draft: DestinationDraft, current: Destinations): DestinationChange => {
  const trimmed = Object.fromEntries(
    Object.entries(draft).map(([key, text]) => [key, typeof text === 'string' ? text.trim() : text]),
  ) as DestinationDraft;
  const before = toDestinationDraft(current);
  const isSame = (...keys: readonly (keyof DestinationDraft)[]): boolean =>
    keys.every((key) => trimmed[key] === before[key]);
  const { endpoint, bucket, region, prefix, accessKeyId: access_key_id, secret } = trimmed;
  const s3 = {
    path_style: true,
    ...current.s3,
    endpoint,
    bucket,
    region,
    prefix,
    access_key_id,
    ...(isSame('isContinuous') ? {} : { continuous: trimmed.isContinuous }),
    ...(secret === '' ? {} : { secret_access_key: secret }),
  };
  return {
    ...(isSame('dir') ? {} : { dir: trimmed.dir === '' ? null : trimmed.dir }),
    ...(isSame('endpoint', 'bucket', 'region', 'prefix', 'accessKeyId', 'secret', 'isContinuous')
      ? {}
      : { s3: endpoint === '' ? null : s3 }),
    ...(trimmed.pingUrl === '' ? {} : { ping_url: trimmed.pingUrl === NO_PING ? null : trimmed.pingUrl }),
  };
};

/** The values of the policy form. */
export type PolicyValues = PolicyDraft & { readonly place: DestinationDraft };

export const toPolicyValues = ({ rules, place }: BackupPolicy): PolicyValues => ({
  ...toPolicyDraft(rules),
  place: toDestinationDraft(place),
});
