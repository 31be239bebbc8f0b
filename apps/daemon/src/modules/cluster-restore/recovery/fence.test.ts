// Tests the check that stops a replica of an outdated generation ("fencing"). The other replicas are faked, and the
// fence file is written to a temporary directory.

import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { GenerationMark, GenerationResponse } from '@quorate/core/cluster-restore/recovery/generation';
import { AppError } from '@quorate/core/errors/app-error';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { checkGeneration, type FenceDeps, type GenerationCheckResult } from './fence';

const CLUSTER = '0123456789abcdef';
const NEVER = new AbortController().signal;
const N1_URL = 'https://n1:8443';
const N2_URL = 'https://n2:8443';

let dataDir: string;
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-fence-'));
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

const RESPONSE: GenerationResponse = {
  clusterId: CLUSTER,
  generation: 1,
  isEtcdRunning: true,
  sinceMs: null,
  ageMs: null,
  hasQuorum: false,
  outlived: [],
};

/**
 * Runs the check. `responses` maps a replica's URL to its generation or response fields. Other URLs are unreachable.
 */
const check = (
  responses: Record<string, number | Partial<GenerationResponse>>,
  overrides: Partial<FenceDeps> = {},
): Promise<GenerationCheckResult> =>
  checkGeneration(
    {
      client: {
        call: async ({ url, schema }) => {
          const response = responses[url];
          if (response === undefined) throw new AppError('DAEMON_UNREACHABLE', { message: 'nobody there' });
          return schema.parse({ ...RESPONSE, ...(typeof response === 'number' ? { generation: response } : response) });
        },
      },
      clock: { now: () => Date.UTC(2026, 10, 21) },
      dataDir,
      clusterId: CLUSTER,
      generation: 1,
      memberName: 'n3',
      urls: [N1_URL, N2_URL],
      isRestoring: () => false,
      onRevocationList: async () => undefined,
      isMember: true,
      quorumHistory: {
        hasQuorum: () => false,
        hadQuorumAt: () => false,
        outlived: () => [],
        addOutlived: async () => undefined,
      },
      ...overrides,
    },
    NEVER,
  );
const files = () => readdir(dataDir);

describe('the announcement of a newer generation', () => {
  const announced = [{ ...RESPONSE, generation: 2, sinceMs: 5, hasQuorum: true, url: 'https://added:8443' }];

  it('fences the replica until that generation is abandoned, although the sender is unreachable', async () => {
    await expect(check({}, { announced })).rejects.toMatchObject({ code: 'GENERATION_FENCED' });
    await expect(check({})).rejects.toMatchObject({ code: 'GENERATION_FENCED' });
    const abandon = (atMs: number) => ({ reports: [], abandoned: [{ generation: 2, fromMs: atMs, toMs: atMs }] });
    await expect(check({}, { evidence: abandon(4) })).rejects.toMatchObject({ code: 'GENERATION_FENCED' });
    await check({}, { evidence: abandon(5) });
    expect(await files()).toEqual([]);
  });

  it('is ignored if the sender has since returned to this generation', async () => {
    await check({ [N1_URL]: 1 }, { announced: [{ ...RESPONSE, generation: 2, url: N1_URL }] });
    expect(await files()).toEqual([]);
  });
});

describe('a replica that was removed while it was offline', () => {
  const removed = { clusterId: CLUSTER, generation: 1, hasQuorum: true, hasLeft: true };

  it('fails with MEMBER_REMOVED if one replica with quorum reports the removal', async () => {
    await expect(check({ [N2_URL]: removed })).rejects.toMatchObject({
      code: 'MEMBER_REMOVED',
      data: { permanent: true, url: N2_URL },
    });
  });

  it('ignores the report if the reporter has no quorum, or if this replica has quorum', async () => {
    await check({ [N1_URL]: 1, [N2_URL]: { ...removed, hasQuorum: false } });
    await check(
      { [N2_URL]: removed },
      {
        quorumHistory: {
          hasQuorum: () => true,
          hadQuorumAt: () => false,
          outlived: () => [],
          addOutlived: async () => undefined,
        },
      },
    );
  });

  it('ignores the report while it is joining, because a rolled-back join is started again', async () => {
    await check({ [N2_URL]: removed }, { isMember: false });
  });

  it('receives the list of revoked certificates from the other replicas', async () => {
    const received: string[] = [];
    await check(
      { [N1_URL]: { clusterId: CLUSTER, generation: 1, revocationList: 'AAAA' } },
      { onRevocationList: async (list) => void received.push(list) },
    );
    expect(received).toEqual(['AAAA']);
  });
});

describe('checking the generations of the other replicas', () => {
  it('passes if no replica responds, or none has a newer generation', async () => {
    await check({});
    await check({ [N1_URL]: 1, [N2_URL]: 1 });
    await check({ [N1_URL]: 1 }, { generation: 2 });
    expect(await files()).toEqual([]);
  });

  it('fails if a replica has a newer generation, and names that replica and the command to rejoin', async () => {
    const result = check({ [N1_URL]: 1, [N2_URL]: 3 });
    await expect(result).rejects.toMatchObject({
      code: 'GENERATION_FENCED',
      message: expect.stringContaining(`this replica is at generation 1, but ${N2_URL} is at generation 3`),
      hint: expect.stringContaining('quorated join --invite qri_… --name n3 --force'),
      data: { generation: 1, newerGeneration: 3, url: N2_URL },
    });
  });

  it('accepts only the newer generation that its own restore leads to', async () => {
    const isRestoring = ({ generation }: { readonly generation: number }) => generation === 2;
    await check({ [N1_URL]: 2, [N2_URL]: 1 }, { isRestoring });
    expect(await files()).toEqual([]);
    await expect(check({ [N1_URL]: 2, [N2_URL]: 3 }, { isRestoring })).rejects.toMatchObject({
      data: { newerGeneration: 3 },
    });
  });

  it('reports whether all other etcd members run', async () => {
    const response = (isEtcdRunning: boolean) => ({ clusterId: CLUSTER, generation: 1, isEtcdRunning });
    expect(await check({ [N1_URL]: response(true), [N2_URL]: 1 })).toEqual({
      areRunning: true,
      competingReplica: null,
    });
    expect(await check({ [N1_URL]: response(true), [N2_URL]: response(false) })).toEqual({
      areRunning: false,
      competingReplica: null,
    });
    expect(await check({ [N1_URL]: response(true) })).toEqual({ areRunning: false, competingReplica: null });
    expect(await check({}, { urls: [] })).toEqual({ areRunning: true, competingReplica: null });
  });

  it('ignores replicas of another cluster', async () => {
    await check({ [N1_URL]: { clusterId: 'f'.repeat(16), generation: 9 } });
  });
});

describe('a replica that has seen a newer generation', () => {
  beforeEach(() => expect(check({ [N2_URL]: 2 })).rejects.toMatchObject({ code: 'GENERATION_FENCED' }));

  it('stays fenced when the newer replica is unreachable', async () => {
    await expect(check({}, { urls: [] })).rejects.toMatchObject({
      message: expect.stringContaining('currently unreachable'),
    });
    await expect(check({ [N1_URL]: 1 })).rejects.toMatchObject({ code: 'GENERATION_FENCED' });
  });

  it('is no longer fenced when that replica reports that the newer generation was rolled back', async () => {
    await check({ [N2_URL]: 1 }, { urls: [] });
    expect(await files()).toEqual([]);
    await check({});
  });

  it('is no longer fenced when it has joined the newer generation', async () => {
    await check({}, { generation: 2 });
    expect(await files()).toEqual([]);
  });
});

describe('a newer generation that started while the old one still had quorum', () => {
  const NOW = Date.UTC(2026, 10, 21);
  const SINCE = NOW - 61_000;
  const newerGeneration = (overrides: Partial<GenerationResponse> = {}): GenerationResponse => ({
    ...RESPONSE,
    generation: 3,
    sinceMs: SINCE,
    ageMs: 60_000,
    ...overrides,
  });
  /** Creates a fake quorum history. `recorded` collects the generations that the check marks as outlived. */
  const fakeHistory = (hadQuorumAt: (atMs: number) => boolean, hasQuorum = true) => {
    const recorded: GenerationMark[] = [];
    return {
      recorded,
      quorumHistory: {
        hasQuorum: () => hasQuorum,
        hadQuorumAt,
        outlived: () => recorded,
        addOutlived: async ({ generation, sinceMs }: GenerationMark) => void recorded.push({ generation, sinceMs }),
      },
    };
  };

  it('is reported as a rival and remembered, without fencing the replica', async () => {
    const { recorded, quorumHistory } = fakeHistory((atMs) => atMs === NOW - 60_000);
    expect(await check({ [N1_URL]: 1, [N2_URL]: newerGeneration() }, { quorumHistory })).toMatchObject({
      competingReplica: { url: N2_URL, generation: 3 },
    });
    expect([recorded, await files()]).toEqual([[{ generation: 3, sinceMs: SINCE }], []]);
  });

  it('fences a replica that had no quorum at that time, even if it has quorum now', async () => {
    const { quorumHistory } = fakeHistory((atMs) => atMs > NOW - 50_000);
    await expect(check({ [N1_URL]: 1, [N2_URL]: newerGeneration() }, { quorumHistory })).rejects.toMatchObject({
      code: 'GENERATION_FENCED',
    });
  });

  it('does not fence a replica that was offline if a peer reports that the quorum survived', async () => {
    const { quorumHistory } = fakeHistory(() => false, false);
    const peer = { clusterId: CLUSTER, generation: 1, sinceMs: null, ageMs: null, hasQuorum: true, outlived: [] };
    await expect(check({ [N1_URL]: peer, [N2_URL]: newerGeneration() }, { quorumHistory })).rejects.toMatchObject({
      code: 'GENERATION_FENCED',
    });
    expect(
      await check(
        { [N1_URL]: { ...peer, outlived: [{ generation: 3, sinceMs: SINCE }] }, [N2_URL]: newerGeneration() },
        { quorumHistory },
      ),
    ).toMatchObject({
      competingReplica: { generation: 3 },
    });
  });

  it('fences a replica that outlived a different generation with the same number', async () => {
    const { recorded, quorumHistory } = fakeHistory(() => false);
    recorded.push({ generation: 3, sinceMs: SINCE - 1 });
    await expect(check({ [N2_URL]: newerGeneration() }, { quorumHistory })).rejects.toMatchObject({
      code: 'GENERATION_FENCED',
    });
  });

  it("fences only a replica without quorum if the generation's age is unknown", async () => {
    const fromOldVersion = newerGeneration({ sinceMs: null, ageMs: null });
    const { quorumHistory } = fakeHistory((atMs) => atMs >= NOW);
    expect(await check({ [N2_URL]: fromOldVersion }, { quorumHistory })).toMatchObject({
      competingReplica: { generation: 3 },
    });
    await expect(
      check({ [N2_URL]: fromOldVersion }, { quorumHistory: fakeHistory(() => false, false).quorumHistory }),
    ).rejects.toMatchObject({
      code: 'GENERATION_FENCED',
    });
  });

  it('no longer fences a replica that was fenced earlier, even if the newer generation is unreachable', async () => {
    await expect(check({ [N2_URL]: newerGeneration() })).rejects.toMatchObject({ code: 'GENERATION_FENCED' });
    const { quorumHistory } = fakeHistory((atMs) => atMs === NOW - 60_000);
    expect(await check({ [N1_URL]: 1 }, { quorumHistory })).toMatchObject({ competingReplica: null });
    expect(await files()).toEqual([]);
  });
});
