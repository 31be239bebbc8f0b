// Tests `quorate cluster backup policy` against the daemon's admin socket with a fake policy service.

import type { BackupPolicy, BackupPolicyPreview } from '@quorate/core/api/backup-policy';
import { toRulesText } from '@quorate/core/cluster-backups/snapshots/rules-text';
import { BackupRulesSchema } from '@quorate/core/config/backup-schema';
import { beforeEach, expect, it } from 'vitest';
import type { CommandOptions } from './testing/run-command';
import { useStubReplica } from './testing/stub-replica';

const policy: BackupPolicy = {
  source: 'files',
  rules: toRulesText(BackupRulesSchema.parse({ enabled: true, keep_daily: 14 })),
  place: { dir: null, s3: null, pingHost: null },
  differing: ['retention'],
  setAt: null,
  setBy: null,
  replicas: [
    {
      replica: 'n1',
      dir: '/backups',
      overrides: [{ key: 'dir', source: '/etc/quorate/quorate.yaml:7' }],
      isFollowing: true,
    },
    { replica: 'n2', dir: null, overrides: [], isFollowing: true },
  ],
  isUnconfirmed: false,
  etag: '0',
};
const noRemovals: BackupPolicyPreview = { removed: [], next: [{ replica: 'n1', at: '2026-01-02T09:04:15.000Z' }] };

let preview: BackupPolicyPreview;
let requests: unknown[];
let kitProblem: 'never' | null;
const replica = useStubReplica();
beforeEach(() => {
  requests = [];
  preview = noRemovals;
  kitProblem = 'never';
  const recordChange = async (input: object) => {
    requests.push(input);
    const after: BackupPolicy = {
      ...policy,
      source: 'cluster',
      differing: [],
      setBy: 'ada',
      setAt: '2026-01-02T03:04:00.000Z',
      etag: '7',
    };
    return { before: null, after };
  };
  const backupPolicy = {
    get: async () => policy,
    preview: async () => preview,
    set: recordChange,
    reset: recordChange,
  };
  replica.services = { backupPolicy, recoveryKit: { state: async () => ({ last: null, problem: kitProblem }) } };
});
const quorate = (args: readonly string[], options?: CommandOptions) =>
  replica.run(['cluster', 'backup', 'policy', ...args], options);

it('shows the effective policy, differences between configuration files, and per-replica overrides', async () => {
  const { out } = await quorate(['show']);
  for (const part of [
    'configuration file of each replica',
    'keep_daily    14',
    'configuration files: retention',
    'n1: dir (/etc/quorate/quorate.yaml:7)',
  ])
    expect(out).toContain(part);
  expect(JSON.parse((await quorate(['show', '--json'])).out)).toEqual({ policy });
});

it('changes the specified rules, keeps the others, and sends the etag that it read', async () => {
  const { out } = await quorate(['set', '--retention', '3', '--copies', 'no', '--interval', '90m']);
  expect(out).toContain('cluster-wide policy, set by ada');
  expect(requests).toMatchObject([
    { retention: 3, copies: false, interval: 5_400_000, keep_daily: 14, enabled: true, ifMatch: '0' },
  ]);
});

it('sets the backup destinations and reads the S3 secret from standard input', async () => {
  expect((await quorate(['set', '--dir', '/mnt/backups', '--ping-url', 'none'])).status).toBe(0);
  const s3 = ['--s3-endpoint', 'https://s3.example.com', '--s3-bucket', 'acme', '--s3-access-key-id', 'AK'];
  const setUp = (...more: string[]) => quorate(['set', ...s3, '--s3-secret-stdin', ...more], { input: 'geheim\n' });
  expect((await setUp('--yes')).err).toContain('RECOVERY_KIT_REQUIRED');
  expect(await setUp('--skip-recovery-kit')).toMatchObject({ status: 0 });
  expect(await quorate(['set', '--no-s3'])).toMatchObject({ status: 0 });
  expect(requests).toMatchObject([
    { dir: '/mnt/backups', ping_url: null },
    {
      s3: {
        endpoint: 'https://s3.example.com',
        bucket: 'acme',
        access_key_id: 'AK',
        secret_access_key: 'geheim',
        region: 'us-east-1',
      },
    },
    { s3: null },
  ]);
  expect(requests[1]).not.toHaveProperty('dir');
});

it('uses a new bucket only after a recovery kit has been saved, but previews it without one', async () => {
  const s3 = ['--s3-endpoint', 'https://s3.example.com', '--s3-bucket', 'acme', '--s3-access-key-id', 'AK'];
  const setUp = (...more: string[]) => quorate(['set', ...s3, '--s3-secret-stdin', ...more], { input: 'secret\n' });
  expect(await setUp('--dry-run')).toMatchObject({ status: 0 });
  expect((await setUp()).err).toContain('no recovery kit has been saved');
  expect(requests).toEqual([]);
  kitProblem = null;
  expect(await setUp()).toMatchObject({ status: 0 });
  expect(requests).toMatchObject([{ s3: { bucket: 'acme' } }]);
});

it.each([
  [['set'], 'no changes were specified'],
  [['set', '--retention', '0'], '--retention must be at least 1'],
  [['set', '--enabled', 'maybe'], 'invalid --enabled "maybe": must be yes or no'],
  [['set', '--keep-daily', '10001'], '--keep-daily'],
  [['set', '--dir', 'backups'], '--dir must be an absolute directory path'],
  [['set', '--s3-bucket', 'acme', '--s3-secret-stdin'], 's3.endpoint'],
])('rejects %j', async (args, message) => {
  expect(await quorate(args, { input: 'geheim\n' })).toMatchObject({
    status: 64,
    err: expect.stringContaining(message),
  });
  expect(requests).toEqual([]);
});

it('requires confirmation for a change that deletes backups', async () => {
  preview = { removed: [{ name: 'quorate-20260102T030400Z.db', from: ['n1'], isLast: true }], next: [] };
  expect((await quorate(['set', '--retention', '1', '--dry-run'])).out).toMatch(
    /No backups would be scheduled(.|\n)*quorate-20260102T030400Z\.db +n1 +no copies/,
  );
  expect(await quorate(['set', '--retention', '1'], { answer: 'yes' })).toMatchObject({ status: 64 });
  expect(await quorate(['set', '--reset'], { answer: 'no' })).toMatchObject({ status: 64 });
  expect(requests).toEqual([]);
  expect((await quorate(['set', '--reset'], { answer: 'delete' })).status).toBe(0);
  expect((await quorate(['set', '--retention', '1', '--yes'])).status).toBe(0);
  expect(requests).toMatchObject([{}, { retention: 1 }]);
});
