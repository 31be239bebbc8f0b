import { AppError } from '@quorate/core/errors/app-error';
import { describe, expect, it } from 'vitest';
import { createStandAside, type StandAsideDeps } from './stand-aside';
import { makeReport } from './testing/made-up-survivors';

const NEVER = new AbortController().signal;

const survivor = (part: Partial<StandAsideDeps> = {}) => {
  const did: string[] = [];
  let wake: () => void = () => undefined;
  const aside = createStandAside({
    clock: {
      sleep: () =>
        new Promise((resolve) => {
          wake = resolve;
        }),
    },
    logger: { warn: () => undefined },
    signal: NEVER,
    reportOwn: async () => makeReport('n2'),
    refusal: () => null,
    confirmsReads: async () => false,
    stopEtcd: async () => void did.push('stopped'),
    restartSoon: () => void did.push('restarted'),
    ...part,
  });
  const ask = (memberName = 'n1', order = {}) =>
    aside.obey(
      { order: 'stand-aside', report: makeReport(memberName), acceptLoss: false, ...order },
      { memberName },
      NEVER,
    );
  return { aside, ask, did, forget: () => wake() };
};

describe('a survivor that another one goes on without', () => {
  it('stops its etcd once, and says how far its log goes', async () => {
    const { aside, ask, did } = survivor();
    expect(await aside.view()).toMatchObject({ refusal: null, report: { memberName: 'n2' } });
    expect(await ask()).toMatchObject({ report: { lastIndex: '100' } });
    await ask();
    expect(did).toEqual(['stopped']);
    expect(aside.standsFor()).toBe('n1');
  });

  it('does not while it sees a quorum, or while a majority confirms a read', async () => {
    const seeing = survivor({ refusal: () => 'the cluster has quorum, so no recovery is needed' });
    await expect(seeing.ask()).rejects.toMatchObject({
      code: 'RECOVERY_REFUSED',
      message: expect.stringContaining('the cluster has quorum'),
    });
    expect(await seeing.aside.view()).toMatchObject({ refusal: expect.stringContaining('the cluster has quorum') });
    const reading = survivor({ confirmsReads: async () => true });
    await expect(reading.ask()).rejects.toMatchObject({ message: expect.stringContaining('confirmed a read') });
    expect([...seeing.did, ...reading.did]).toEqual([]);
  });

  it('does not for one with an older log, unless that loss was accepted', async () => {
    const newer = survivor({ reportOwn: async () => makeReport('n2', { lastIndex: '101' }) });
    await expect(newer.ask()).rejects.toMatchObject({
      message: expect.stringContaining(
        'its Raft log is newer (index 101) than the log on the recovering replica (index 100)',
      ),
    });
    await newer.ask('n1', { acceptLoss: true });
    expect(newer.did).toEqual(['stopped']);
  });

  it('does not for another generation or cluster', async () => {
    const { ask, did } = survivor();
    for (const report of [makeReport('n1', { generation: 2 }), makeReport('n1', { clusterId: 'f'.repeat(16) })])
      await expect(ask('n1', { report })).rejects.toBeInstanceOf(AppError);
    expect(did).toEqual([]);
  });

  it('stands aside for one alone, and starts again when that one lets it go', async () => {
    const { aside, ask, did } = survivor();
    await ask('n1');
    await expect(ask('n3')).rejects.toMatchObject({
      message: expect.stringContaining('already stopped its etcd for a recovery on n1'),
    });
    await aside.obey({ order: 'release' }, { memberName: 'n3' }, NEVER);
    expect(did).toEqual(['stopped']);
    await aside.obey({ order: 'release' }, { memberName: 'n1' }, NEVER);
    expect(did).toEqual(['stopped', 'restarted']);
  });

  it('starts again when it was forgotten', async () => {
    const { ask, did, forget } = survivor();
    await ask();
    forget();
    await expect.poll(() => did, { timeout: 20_000 }).toEqual(['stopped', 'restarted']);
  });
});
