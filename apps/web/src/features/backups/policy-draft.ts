/** What somebody types to change the policy of backups, and how its rules are told. Pure; what is allowed is judged by the replica, as its configuration is. */
import type { BackupPolicy, SetBackupPolicy } from '@quorate/core/api/backup-policy';
import { formatBytes } from '../../lib/format';

export type Rules = BackupPolicy['rules'];
type NumberRule = { [Rule in keyof Rules]: Rules[Rule] extends number ? Rule : never }[keyof Rules];
/** Numbers as they are typed. */
export type PolicyDraft = Omit<Rules, NumberRule> & Readonly<Record<NumberRule, string>>;
export type RuleProblems = Partial<Record<keyof Rules, string>>;

const NUMBERS = [
  'retention',
  'keep_hourly',
  'keep_daily',
  'keep_weekly',
  'keep_monthly',
  'rate_limit',
] as const satisfies readonly NumberRule[];

export const ruleNames: Record<keyof Rules, string> = {
  enabled: 'Scheduled backups',
  interval: 'Interval',
  retention: 'Keep last',
  keep_hourly: 'Keep hourly',
  keep_daily: 'Keep daily',
  keep_weekly: 'Keep weekly',
  keep_monthly: 'Keep monthly',
  per_replica: 'Run on',
  copies: 'Copies on other replicas',
  target_age: 'Target age',
  compression: 'Compression',
  encryption: 'Encryption',
  rate_limit: 'Bandwidth limit (bytes/s)',
};
const RULES = Object.keys(ruleNames) as (keyof Rules)[];

export const policyDraftOf = (rules: Rules): PolicyDraft => ({
  ...rules,
  retention: String(rules.retention),
  keep_hourly: String(rules.keep_hourly),
  keep_daily: String(rules.keep_daily),
  keep_weekly: String(rules.keep_weekly),
  keep_monthly: String(rules.keep_monthly),
  rate_limit: String(rules.rate_limit),
});

/** Only what could not even be asked is a problem here. */
export const readPolicyDraft = (
  draft: PolicyDraft,
): { readonly ok: true; readonly rules: Rules } | { readonly ok: false; readonly problems: RuleProblems } => {
  const wrong = NUMBERS.filter((rule) => !/^\d{1,15}$/.test(draft[rule].trim()));
  if (wrong.length > 0)
    return { ok: false, problems: Object.fromEntries(wrong.map((rule) => [rule, 'Enter a whole number.'])) };
  const number = (rule: NumberRule): number => Number(draft[rule]);
  return {
    ok: true,
    rules: {
      ...draft,
      interval: draft.interval.trim(),
      target_age: draft.target_age.trim(),
      retention: number('retention'),
      keep_hourly: number('keep_hourly'),
      keep_daily: number('keep_daily'),
      keep_weekly: number('keep_weekly'),
      keep_monthly: number('keep_monthly'),
      rate_limit: number('rate_limit'),
    },
  };
};

/** The rules among the issues of a refusal, with what is said of each. */
export const problemsOfIssues = (issues: unknown): RuleProblems => {
  if (!Array.isArray(issues)) return {};
  const found = issues.flatMap((issue: { readonly path?: unknown; readonly message?: unknown }) =>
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
  return Object.fromEntries(found);
};

export const isSameRules = (one: Rules, other: Rules): boolean => RULES.every((rule) => one[rule] === other[rule]);

/** A rule's value in words. */
export const ruleText = (rules: Rules, rule: keyof Rules): string => {
  const value = rules[rule];
  if (rule === 'per_replica') return value === true ? 'every replica' : 'one replica';
  if (rule === 'rate_limit') return value === 0 ? 'no limit' : formatBytes(Number(value));
  if (typeof value === 'boolean') return value ? 'on' : 'off';
  return String(value);
};

export type RuleChange = {
  readonly rule: keyof Rules;
  readonly name: string;
  readonly now: string;
  readonly mine: string;
};

/** Where the form differs from what is there now. */
export const ruleChanges = (now: Rules, mine: Rules): readonly RuleChange[] =>
  RULES.filter((rule) => now[rule] !== mine[rule]).map((rule) => ({
    rule,
    name: ruleNames[rule],
    now: ruleText(now, rule),
    mine: ruleText(mine, rule),
  }));

type Place = BackupPolicy['place'];
export type PlaceChange = Pick<SetBackupPolicy, 'dir' | 's3' | 'ping_url'>;

/** `endpoint` empty: no object store. `secret` and `pingUrl` empty: as they are; they are never shown. */
export type PlaceDraft = Readonly<
  Record<'dir' | 'endpoint' | 'bucket' | 'region' | 'prefix' | 'accessKeyId' | 'secret' | 'pingUrl', string>
> & {
  readonly isContinuous: boolean;
};

/** Typed in the place of a URL that is to go. */
export const NO_PING = 'none';

export const placeDraftOf = ({ dir, s3 }: Place): PlaceDraft => ({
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

/** Only what differs from what is there: the rest stays, secrets included. */
export const placeChangeOf = (draft: PlaceDraft, now: Place): PlaceChange => {
  const typed = Object.fromEntries(
    Object.entries(draft).map(([key, text]) => [key, typeof text === 'string' ? text.trim() : text]),
  ) as PlaceDraft;
  const before = placeDraftOf(now);
  const isSame = (...keys: readonly (keyof PlaceDraft)[]): boolean => keys.every((key) => typed[key] === before[key]);
  const { endpoint, bucket, region, prefix, accessKeyId: access_key_id, secret } = typed;
  const s3 = {
    path_style: true,
    ...now.s3,
    endpoint,
    bucket,
    region,
    prefix,
    access_key_id,
    ...(isSame('isContinuous') ? {} : { continuous: typed.isContinuous }),
    ...(secret === '' ? {} : { secret_access_key: secret }),
  };
  return {
    ...(isSame('dir') ? {} : { dir: typed.dir === '' ? null : typed.dir }),
    ...(isSame('endpoint', 'bucket', 'region', 'prefix', 'accessKeyId', 'secret', 'isContinuous')
      ? {}
      : { s3: endpoint === '' ? null : s3 }),
    ...(typed.pingUrl === '' ? {} : { ping_url: typed.pingUrl === NO_PING ? null : typed.pingUrl }),
  };
};

/** The values of the policy form. */
export type PolicyValues = PolicyDraft & { readonly place: PlaceDraft };

/** Fills the policy form from a stored policy. */
export const policyValuesOf = ({ rules, place }: BackupPolicy): PolicyValues => ({
  ...policyDraftOf(rules),
  place: placeDraftOf(place),
});
