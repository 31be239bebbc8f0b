// Reads the examples of each frozen format that need no replica. See "Frozen formats" in STORED.md.

import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ChannelRecordSchema } from '@quorate/core/alerts/channel';
import { VM_METRICS } from '@quorate/core/api/history-metrics';
import { computeEntryHash } from '@quorate/core/audit/chain';
import { getRecordKind, isStoredKind } from '@quorate/core/browse/kinds';
import { parseInvitation } from '@quorate/core/join/invitation';
import { parseJoinToken } from '@quorate/core/join/token';
import { RETIRED_KINDS } from '@quorate/core/old-data/migrations';
import { MINUTE_MS } from '@quorate/core/units';
import { createMountStore } from '@quorate/host/service/disks/mounts';
import { createNetworkFiles } from '@quorate/host/service/network/files';
import { parseClusterKey } from '@quorate/pki/cluster-key';
import { checkKit, decryptKit, parseKit } from '@quorate/pki/recovery-kit';
import { describe, expect, it, onTestFinished } from 'vitest';
import { loadConfig } from '../config/load-config';
import { credentialsCodec } from '../modules/access/definitions/user';
import { createPasswordHasher } from '../modules/access/users/password-hash';
import { decryptTarget } from '../modules/monitoring/alerts/channels';
import { createHistoryStore } from '../modules/monitoring/history/store';
import { entryCodec, sha256Hex } from '../platform/audit/records';
import { keyToPath } from '../platform/store/walk-records';
import { validateRecord } from './records';
import type { Expected } from './testing/format-cluster';
import { ALERT_URL, HISTORY_TIME_MS } from './testing/format-examples';
import { listFormats, readFixture, TEST_PASSPHRASE, TEST_PASSWORD } from './testing/format-fixtures';

describe.each(listFormats())('the examples of $name', ({ dir }) => {
  const expected: Expected = JSON.parse(readFixture(dir, 'expected.json'));
  const records = readFixture(dir, 'records.jsonl')
    .trimEnd()
    .split('\n')
    .map((line): [string, string] => JSON.parse(line))
    .map(([key, text]) => ({
      key,
      value: Buffer.from(text),
      createRevision: 1n,
      modRevision: 1n,
      lease: 0n,
    }));
  const listRecords = (kind: string) => records.filter(({ key }) => getRecordKind(keyToPath(key)) === kind);
  const getRecord = (kind: string) => listRecords(kind)[0] ?? expect.fail(`no record of the kind ${kind}`);
  const getValue = (kind: string) => JSON.parse(getRecord(kind).value.toString());

  it('has only readable records of known kinds', () => {
    const kinds = records.map(({ key }) => getRecordKind(keyToPath(key)));
    expect(kinds.filter((kind) => !isStoredKind(kind) && !RETIRED_KINDS.includes(kind))).toEqual([]);
    expect(records.flatMap((record) => validateRecord(record) ?? [])).toEqual([]);
  });

  it('has audit entries with the same hashes', () => {
    const entries = listRecords('audit').map((record) => entryCodec.decode(record).value);
    expect(entries.map(({ action }) => action)).toContain('recoveryKit.create');
    expect(entries.map((entry) => computeEntryHash(entry, sha256Hex))).toEqual(entries.map(({ hash }) => hash));
  });

  it('has a password hash that verifies', async () => {
    const { password } = credentialsCodec.decode(getRecord('access/credentials')).value;
    expect(await createPasswordHasher().verify(TEST_PASSWORD, password)).toBe(true);
  });

  it('has a recovery kit whose cluster key decrypts a stored secret', { tags: ['extended'] }, async () => {
    const kit = await decryptKit(await parseKit(readFixture(dir, 'recovery-kit.age'), 'the kit'), TEST_PASSPHRASE);
    expect(kit.caFingerprint).toBe(expected.caFingerprint);
    expect(checkKit(kit).clusterKeyId).toBe(getValue('cluster-key').keyId);
    const { cipher } = parseClusterKey(kit.clusterKey, 'the kit').key;
    expect(decryptTarget(ChannelRecordSchema.parse(getValue('alerts/channels')), cipher).url).toBe(ALERT_URL);
  });

  it('has an invitation for the stored join token', () => {
    const { token, urls, caFingerprint } = parseInvitation(expected.invitation);
    expect({ urls, caFingerprint }).toEqual({
      urls: ['https://127.0.169.1:8443'],
      caFingerprint: expected.caFingerprint,
    });
    expect(parseJoinToken(token)).toMatchObject({ ok: true, id: getValue('join-tokens').id });
  });

  it('has a configuration file with the same meaning', async () => {
    const { config } = await loadConfig({ path: join(dir, 'quorate.yaml'), explicitPath: true, env: {}, flags: {} });
    expect(config).toMatchObject({
      etcd: { name: 'n0' },
      node: { enabled: true },
      workers: { backup: { interval: 120 * MINUTE_MS, retention: 12, compression: 'gzip' } },
    });
  });

  it('has the network configuration and the mounts of a host', async () => {
    expect(await createNetworkFiles(join(dir, 'host/network')).readConfig()).toMatchObject({
      interfaces: [{ name: 'eno1' }, { type: 'vlan', parent: 'eno1', vlanId: 7 }],
    });
    expect(await createMountStore(join(dir, 'host/mounts')).find('nas')).toMatchObject({
      source: 'nas.example.com:/vms',
    });
  });

  it('has a metrics history with the same values', () => {
    // Opening the file changes it.
    const directory = mkdtempSync(join(tmpdir(), 'quorate-history-'));
    onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
    cpSync(join(dir, 'history'), directory, { recursive: true });
    const { use, close } = createHistoryStore({ directory, maxBytes: 2 ** 30 }, () => undefined);
    onTestFinished(close);
    const query = {
      range: { span: 5 * MINUTE_MS, points: 5 },
      nowMs: HISTORY_TIME_MS,
      metricIds: VM_METRICS.map(({ id }) => id),
    };
    const { series } = use((store) => store.readSeries({ kind: 'vm', subject: 'a' }, query));
    expect(series.cpuPercent?.average).toContain(2);
    expect(series.memoryUsedBytes?.average).toContain(6);
    expect(series.memoryUsedBytes?.maximum).toContain(9);
  });
});
