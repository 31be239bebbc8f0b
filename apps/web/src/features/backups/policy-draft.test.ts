import { SetBackupPolicyInputSchema } from '@quorate/core/api/backup-policy';
import { rulesTextOf } from '@quorate/core/backup/rules-text';
import { BackupRulesSchema } from '@quorate/core/config/backup-schema';
import { describe, expect, it } from 'vitest';
import {
  isSameRules,
  placeChangeOf,
  placeDraftOf,
  policyDraftOf,
  problemsOfIssues,
  readPolicyDraft,
  ruleChanges,
} from './policy-draft';

const rules = rulesTextOf(BackupRulesSchema.parse({ enabled: true, keep_daily: 14 }));

describe('the form of the policy', () => {
  it('gives back what it was made of, and what is typed as the API wants it', () => {
    const draft = policyDraftOf(rules);
    expect(readPolicyDraft(draft)).toEqual({ ok: true, rules });
    const read = readPolicyDraft({ ...draft, retention: ' 3 ', interval: '90m ', copies: false });
    expect(read).toEqual({ ok: true, rules: { ...rules, retention: 3, interval: '90m', copies: false } });
    expect(read.ok && SetBackupPolicyInputSchema.safeParse(read.rules).success).toBe(true);
  });

  it.each(['', 'ten', '-1', '1.5'])('says that %j is no number', (text) => {
    expect(readPolicyDraft({ ...policyDraftOf(rules), keep_weekly: text })).toEqual({
      ok: false,
      problems: { keep_weekly: 'Enter a whole number.' },
    });
  });

  it('puts what the replica refuses beside the rule it is about', () => {
    const refused = SetBackupPolicyInputSchema.safeParse({ ...rules, retention: 0 });
    const issues = refused.error?.issues.map(({ path, message }) => ({ path: path.join('.'), message }));
    expect(problemsOfIssues(issues)).toEqual({ retention: 'The value must be at least 1.' });
    expect(
      problemsOfIssues([
        { path: 'interval', message: 'a duration is a number and a unit' },
        { path: 'x', message: '' },
      ]),
    ).toEqual({ interval: 'A duration is a number and a unit.' });
    expect(problemsOfIssues(undefined)).toEqual({});
  });

  it('tells where it differs from what somebody else has set', () => {
    const mine = { ...rules, retention: 3, per_replica: true, rate_limit: 52_428_800 };
    expect(isSameRules(rules, { ...rules })).toBe(true);
    expect(ruleChanges(rules, mine)).toEqual([
      { rule: 'retention', name: 'Keep last', now: '7', mine: '3' },
      { rule: 'per_replica', name: 'Run on', now: 'one replica', mine: 'every replica' },
      { rule: 'rate_limit', name: 'Bandwidth limit (bytes/s)', now: 'no limit', mine: '50 MiB' },
    ]);
  });
});

const s3 = {
  endpoint: 'https://s3.example.com',
  bucket: 'acme',
  region: 'eu',
  prefix: '',
  access_key_id: 'AK',
  path_style: false,
};
const now = { dir: '/mnt/backups', s3, pingHost: 'hc.example.com' };
const nothing = { dir: null, s3: null, pingHost: null };

describe('the place of backups in a form', () => {
  it('changes nothing that nobody has touched', () => {
    expect(placeChangeOf(placeDraftOf(now), now)).toEqual({});
    expect(placeChangeOf(placeDraftOf(nothing), nothing)).toEqual({});
  });

  it('keeps a secret that is not typed anew, and what the form does not show', () => {
    expect(placeChangeOf({ ...placeDraftOf(now), bucket: ' other ' }, now)).toEqual({ s3: { ...s3, bucket: 'other' } });
    expect(placeChangeOf({ ...placeDraftOf(now), secret: 'new' }, now)).toEqual({
      s3: { ...s3, secret_access_key: 'new' },
    });
  });

  it('takes away what is emptied', () => {
    expect(placeChangeOf({ ...placeDraftOf(now), dir: '', endpoint: '', pingUrl: 'none' }, now)).toEqual({
      dir: null,
      s3: null,
      ping_url: null,
    });
  });
});

describe('the continuous copy', () => {
  it('is switched on with the object store as it is, whose secret stays', () => {
    const now = { dir: null, s3, pingHost: null };
    expect(placeChangeOf({ ...placeDraftOf(now), isContinuous: true }, now)).toEqual({
      s3: { ...s3, continuous: true },
    });
  });
});
