import { describe, expect, it } from 'vitest';
import { toPlanningPolicy } from '../cluster-backups/snapshots/planning-policy';
import { findDifferingRules, toRulesText } from '../cluster-backups/snapshots/rules-text';
import { BackupConfigSchema, BackupRulesSchema } from '../config/backup-schema';
import { plainErrorMap } from '../text/validation';
import { PreviewBackupPolicyInputSchema, SetBackupPolicyInputSchema } from './backup-policy';

const rules = toRulesText(BackupRulesSchema.parse({}));
const validate = (input: object): readonly string[] =>
  SetBackupPolicyInputSchema.strict()
    .safeParse({ ...rules, ...input }, { error: plainErrorMap })
    .error?.issues.map(({ path, message }) => `${path.join('.')}: ${message}`) ?? [];

describe('the cluster-wide backup policy', () => {
  it.each([
    [{ interval: '0s' }, ['interval: must be greater than zero']],
    [{ target_age: '99999d' }, ['target_age: must be at most 3650d']],
    [{ retention: 0 }, ['retention: must be at least 1']],
    [{ interval: 'often' }, ['interval: must be a duration such as 500ms, 30s, 15m, 6h or 7d']],
    [{ keep_daily: -1 }, ['keep_daily: must be at least 0']],
    [{ time_zone: 'Berlin' }, ['time_zone: unknown time zone; use a name such as Europe/Berlin']],
    [{ dir: 'backups' }, ['dir: must be an absolute directory path']],
    [
      { ping_url: 'http://10.0.0.9/' },
      ['ping_url: must be an https URL (http is allowed only for loopback addresses)'],
    ],
    [
      { s3: { endpoint: 'https://s3.example.com', bucket: 'A', access_key_id: 'AK' } },
      ['s3.bucket: must be a valid bucket name (3 to 63 lowercase letters, digits, dots or hyphens)'],
    ],
    [{ enabled: true, interval: '90m', keep_weekly: 4, encryption: 'cluster-key', ifMatch: '7' }, []],
  ])('is validated by the same rules as the configuration: %j', (input, problems) => {
    expect(validate(input)).toEqual(problems);
    const { ifMatch: _, ...previewInput } = { ...rules, ifMatch: '', ...input };
    expect(PreviewBackupPolicyInputSchema.strict().safeParse(previewInput).success).toBe(problems.length === 0);
  });

  it('passes its time zone to retention', () => {
    const { retention } = toPlanningPolicy(BackupRulesSchema.parse({ time_zone: 'Europe/Berlin' }), '/backups');
    expect(retention.zone).toBe('Europe/Berlin');
  });

  it('rejects an incomplete policy, because an omitted rule would be disabled', () => {
    const { keep_daily: _, ...incomplete } = rules;
    expect(SetBackupPolicyInputSchema.safeParse(incomplete).error?.issues.map(({ path }) => path)).toEqual([
      ['keep_daily'],
    ]);
  });

  it('round-trips through its text form and omits host-specific settings', () => {
    const config = BackupConfigSchema.parse({ enabled: true, dir: '/b', interval: '90m', retention: 3, copies: false });
    const text = toRulesText(config);
    expect(text).toMatchObject({ enabled: true, interval: '90m', target_age: '12h', copies: false });
    expect(text).not.toHaveProperty('dir');
    // No API caller may change these two settings.
    const { recovery_period: _period, object_lock_mode: _mode, ...changeable } = config;
    const { dir: _, ping_url: _url, s3: _store, ...rules } = changeable;
    expect(BackupRulesSchema.parse(text)).toEqual(rules);
  });

  it('reports the rules that differ between the configuration files of replicas', () => {
    const defaults = toRulesText(BackupRulesSchema.parse({}));
    expect(findDifferingRules([defaults, defaults])).toEqual([]);
    expect(findDifferingRules([defaults, { ...defaults, retention: 3, copies: false }])).toEqual([
      'retention',
      'copies',
    ]);
  });
});
