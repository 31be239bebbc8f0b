// Tests the recovery journal, and the audit entry, event and status that are derived from it, in a temporary data
// directory.

import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { auditRecovery } from './audit-recovery';
import { openRecoveryJournal, type RecoveryRequest } from './journal';
import { describeRecovery } from './status';

const REQUESTER: RecoveryRequest['by'] = {
  kind: 'session',
  name: 'ada',
  id: 'u1',
  role: 'admin',
  from: '192.0.2.1',
  requestId: 'r1',
};
const PARAMS = {
  memberName: 'n1',
  peerUrl: 'https://n1:2380',
  clusterToken: 't',
  fromGeneration: 1,
  toGeneration: 2,
  losses: ['writes of n2'],
};

let dataDir: string;
let failpoints: string[];
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-asked-'));
  failpoints = [];
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

const open = () =>
  openRecoveryJournal({
    dataDir,
    clock: { now: () => Date.UTC(2026, 10, 21) },
    failpoint: (name) => void failpoints.push(name),
  });

describe('the recovery journal', () => {
  it('persists the request, every step and the outcome', async () => {
    const journal = await open();
    expect(journal.current()).toBeNull();
    await journal.begin({ by: REQUESTER, parameters: PARAMS });
    await Promise.all([journal.note('one'), journal.note('two')]);
    expect((await open()).current()).toMatchObject({
      outcome: 'open',
      steps: [
        { text: 'ada requested recovery as a single-host cluster on this host' },
        { text: 'one' },
        { text: 'two' },
      ],
    });
    await journal.end('failed', 'disk full');
    expect((await open()).current()).toMatchObject({ outcome: 'failed', problem: 'disk full', isReported: false });
    expect(failpoints).toEqual(['recover:requested', 'recover:ended']);
  });

  it('marks a recovery as past only after it has finished', async () => {
    const journal = await open();
    await journal.markPast();
    await journal.begin({ by: REQUESTER, parameters: PARAMS });
    await journal.markPast();
    expect((await open()).current()).toMatchObject({ isPast: false });
    await journal.end('done', null);
    await journal.markPast();
    expect((await open()).current()).toMatchObject({ outcome: 'done', isPast: true });
    await journal.begin({ by: REQUESTER, parameters: PARAMS });
    expect((await open()).current()).toMatchObject({ isPast: false });
  });

  it('records an operation of the offline command as already done', async () => {
    const journal = await open();
    await journal.recordCompleted({ by: REQUESTER, parameters: PARAMS });
    expect((await open()).current()).toMatchObject({ outcome: 'done', isReported: false });
  });

  it('throws DATA_DIR_CORRUPT for an unreadable file instead of treating it as empty', async () => {
    await (await open()).recordCompleted({ by: REQUESTER, parameters: PARAMS });
    const file = join(dataDir, 'recovery', 'requests.json');
    await writeFile(file, (await readFile(file, 'utf8')).slice(0, 20));
    await expect(open()).rejects.toMatchObject({ code: 'DATA_DIR_CORRUPT' });
  });
});

describe('auditRecovery', () => {
  const audit = async () => {
    const written: unknown[] = [];
    await auditRecovery({
      journal: await open(),
      selfName: 'n1',
      appendAudit: async (entry) => void written.push(entry),
      recordEvent: (event) => void written.push(event),
    });
    return written;
  };

  it('records the requester, the source address and the possible data loss once', async () => {
    await (await open()).recordCompleted({ by: REQUESTER, parameters: PARAMS });
    expect(await audit()).toEqual([
      expect.objectContaining({
        action: 'recovery.start',
        actor: { kind: 'session', name: 'ada', id: 'u1', role: 'admin' },
        from: '192.0.2.1',
        target: 'n1',
        after: JSON.stringify({ generation: 2, losses: ['writes of n2'] }),
      }),
      {
        type: 'cluster.recovered',
        subject: 'n1',
        detail: 'Recovered by ada as generation 2. Possible data loss: writes of n2',
      },
    ]);
    expect(await audit()).toEqual([]);
  });

  it('records nothing for a recovery that is in progress or has failed', async () => {
    const journal = await open();
    await journal.begin({ by: REQUESTER, parameters: PARAMS });
    expect(await audit()).toEqual([]);
    await journal.end('failed', 'disk full');
    expect(await audit()).toEqual([]);
  });

  it('retries at the next startup if the audit entry could not be written', async () => {
    await (await open()).recordCompleted({ by: REQUESTER, parameters: PARAMS });
    const failing = {
      selfName: 'n1',
      appendAudit: () => Promise.reject(new Error('no quorum')),
      recordEvent: () => undefined,
    };
    await expect(auditRecovery({ journal: await open(), ...failing })).rejects.toThrow('no quorum');
    expect(await audit()).toHaveLength(2);
  });
});

describe('recovery status', () => {
  it('describes the recovery in the format of the API', async () => {
    const journal = await open();
    await journal.begin({ by: REQUESTER, parameters: PARAMS });
    const request = journal.current();
    if (request === null) throw new Error('expected a recovery in the journal');
    expect(await describeRecovery(dataDir, request)).toMatchObject({
      by: 'ada',
      outcome: 'open',
      phase: null,
      verification: null,
      losses: ['writes of n2'],
    });
  });
});
