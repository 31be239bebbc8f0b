import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import type { GenerationAnswer, GenerationMark } from '@quorate/core/recovery/generation';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type FenceDeps, type Others, refuseOldGeneration } from './fence';

const CLUSTER = '0123456789abcdef';
const NEVER = new AbortController().signal;
const ONE = 'https://n1:8443';
const TWO = 'https://n2:8443';

let dataDir: string;
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-fence-'));
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

/** Generations by URL; what is not named does not answer. */
const refuse = (
  answers: Record<string, number | Partial<GenerationAnswer>>,
  part: Partial<FenceDeps> = {},
): Promise<Others> =>
  refuseOldGeneration(
    {
      client: {
        call: async ({ url, schema }) => {
          const answer = answers[url];
          if (answer === undefined) throw new AppError('DAEMON_UNREACHABLE', { message: 'nobody there' });
          return schema.parse(typeof answer === 'number' ? { clusterId: CLUSTER, generation: answer } : answer);
        },
      },
      clock: { now: () => Date.UTC(2026, 10, 21) },
      dataDir,
      clusterId: CLUSTER,
      generation: 1,
      memberName: 'n3',
      urls: [ONE, TWO],
      isRestoring: () => false,
      hearEnded: async () => undefined,
      isMember: true,
      life: { lives: () => false, livedAt: () => false, outlived: () => [], addOutlived: async () => undefined },
      ...part,
    },
    NEVER,
  );
const files = () => readdir(dataDir);

describe('a replica that was removed while it was away', () => {
  const left = { clusterId: CLUSTER, generation: 1, hasQuorum: true, hasLeft: true };

  it('hears so from a quorum, also when others do not answer', async () => {
    await expect(refuse({ [TWO]: left })).rejects.toMatchObject({
      code: 'MEMBER_REMOVED',
      data: { permanent: true, url: TWO },
    });
  });

  it('believes nobody without a quorum, and nobody while it has one itself', async () => {
    await refuse({ [ONE]: 1, [TWO]: { ...left, hasQuorum: false } });
    await refuse(
      { [TWO]: left },
      { life: { lives: () => true, livedAt: () => false, outlived: () => [], addOutlived: async () => undefined } },
    );
  });

  it('is no former member while it joins: a join that was undone is begun anew', async () => {
    await refuse({ [TWO]: left }, { isMember: false });
  });

  it('knows which certificates have ended before it trusts anybody', async () => {
    const heard: string[] = [];
    await refuse(
      { [ONE]: { clusterId: CLUSTER, generation: 1, ended: 'AAAA' } },
      { hearEnded: async (list) => void heard.push(list) },
    );
    expect(heard).toEqual(['AAAA']);
  });
});

describe('a replica asks the others for their generation', () => {
  it('and goes on when nobody answers, or all are of its own or an older one', async () => {
    await refuse({});
    await refuse({ [ONE]: 1, [TWO]: 1 });
    await refuse({ [ONE]: 1 }, { generation: 2 });
    expect(await files()).toEqual([]);
  });

  it('and stops when one is newer: says who, and by which command it comes back', async () => {
    const refused = refuse({ [ONE]: 1, [TWO]: 3 });
    await expect(refused).rejects.toMatchObject({
      code: 'GENERATION_FENCED',
      message: expect.stringContaining(`this replica is at generation 1, but ${TWO} is at generation 3`),
      hint: expect.stringContaining('quorated join --invite qri_… --name n3 --force'),
      data: { generation: 1, newerGeneration: 3, url: TWO },
    });
  });

  it('and goes on when a restore that it takes part in leads there, and only there', async () => {
    const isRestoring = ({ generation }: { readonly generation: number }) => generation === 2;
    await refuse({ [ONE]: 2, [TWO]: 1 }, { isRestoring });
    expect(await files()).toEqual([]);
    await expect(refuse({ [ONE]: 2, [TWO]: 3 }, { isRestoring })).rejects.toMatchObject({
      data: { newerGeneration: 3 },
    });
  });

  it('and hears whether the etcd of each of them runs; an older version does not tell, and counts as running', async () => {
    const of = (isEtcdRunning: boolean) => ({ clusterId: CLUSTER, generation: 1, isEtcdRunning });
    expect(await refuse({ [ONE]: of(true), [TWO]: 1 })).toEqual({ areRunning: true, rival: null });
    expect(await refuse({ [ONE]: of(true), [TWO]: of(false) })).toEqual({ areRunning: false, rival: null });
    expect(await refuse({ [ONE]: of(true) })).toEqual({ areRunning: false, rival: null });
    expect(await refuse({}, { urls: [] })).toEqual({ areRunning: true, rival: null });
  });

  it('and does not listen to another cluster', async () => {
    await refuse({ [ONE]: { clusterId: 'f'.repeat(16), generation: 9 } });
  });
});

describe('a replica that met a newer generation', () => {
  beforeEach(() => expect(refuse({ [TWO]: 2 })).rejects.toMatchObject({ code: 'GENERATION_FENCED' }));

  it('stays away although nobody answers any more', async () => {
    await expect(refuse({}, { urls: [] })).rejects.toMatchObject({
      message: expect.stringContaining('currently unreachable'),
    });
    await expect(refuse({ [ONE]: 1 })).rejects.toMatchObject({ code: 'GENERATION_FENCED' });
  });

  it('comes back once that one says that the newer generation was taken back', async () => {
    await refuse({ [TWO]: 1 }, { urls: [] });
    expect(await files()).toEqual([]);
    await refuse({});
  });

  it('comes back once it belongs to it', async () => {
    await refuse({}, { generation: 2 });
    expect(await files()).toEqual([]);
  });
});

describe('a later generation beside a quorum that lived through its beginning', () => {
  const NOW = Date.UTC(2026, 10, 21);
  const SINCE = NOW - 61_000;
  const later = (part: Partial<GenerationAnswer> = {}): GenerationAnswer => ({
    clusterId: CLUSTER,
    generation: 3,
    sinceMs: SINCE,
    ageMs: 60_000,
    outlived: [],
    ...part,
  });
  /** A replica that saw a quorum at these times, and finds out what it outlived. */
  const living = (livedAt: (atMs: number) => boolean, lives = true) => {
    const found: GenerationMark[] = [];
    return {
      found,
      life: {
        lives: () => lives,
        livedAt,
        outlived: () => found,
        addOutlived: async ({ generation, sinceMs }: GenerationMark) => void found.push({ generation, sinceMs }),
      },
    };
  };

  it('stops nobody: it is named as a rival, and remembered', async () => {
    const { found, life } = living((atMs) => atMs === NOW - 60_000);
    expect(await refuse({ [ONE]: 1, [TWO]: later() }, { life })).toMatchObject({ rival: { url: TWO, generation: 3 } });
    expect([found, await files()]).toEqual([[{ generation: 3, sinceMs: SINCE }], []]);
  });

  it('stops whoever had no quorum then, although it has one now', async () => {
    const { life } = living((atMs) => atMs > NOW - 50_000);
    await expect(refuse({ [ONE]: 1, [TWO]: later() }, { life })).rejects.toMatchObject({ code: 'GENERATION_FENCED' });
  });

  it('does not stop one that was off at that moment, when another says that their quorum lived on', async () => {
    const { life } = living(() => false, false);
    const peer = { clusterId: CLUSTER, generation: 1, sinceMs: null, ageMs: null, hasQuorum: true, outlived: [] };
    await expect(refuse({ [ONE]: peer, [TWO]: later() }, { life })).rejects.toMatchObject({
      code: 'GENERATION_FENCED',
    });
    expect(
      await refuse({ [ONE]: { ...peer, outlived: [{ generation: 3, sinceMs: SINCE }] }, [TWO]: later() }, { life }),
    ).toMatchObject({
      rival: { generation: 3 },
    });
  });

  it('stops it when it is another one of the same number than that which was outlived', async () => {
    const { found, life } = living(() => false);
    found.push({ generation: 3, sinceMs: SINCE - 1 });
    await expect(refuse({ [TWO]: later() }, { life })).rejects.toMatchObject({ code: 'GENERATION_FENCED' });
  });

  it('of an older version, which does not tell its age, stops whoever has no quorum now', async () => {
    const old = later({ sinceMs: null, ageMs: null });
    const { life } = living((atMs) => atMs >= NOW);
    expect(await refuse({ [TWO]: old }, { life })).toMatchObject({ rival: { generation: 3 } });
    await expect(refuse({ [TWO]: old }, { life: living(() => false, false).life })).rejects.toMatchObject({
      code: 'GENERATION_FENCED',
    });
  });

  it('frees one that was stopped for it before, although nobody of the later generation answers any more', async () => {
    await expect(refuse({ [TWO]: later() })).rejects.toMatchObject({ code: 'GENERATION_FENCED' });
    const { life } = living((atMs) => atMs === NOW - 60_000);
    expect(await refuse({ [ONE]: 1 }, { life })).toMatchObject({ rival: null });
    expect(await files()).toEqual([]);
  });
});
