import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ipv4ToNumber } from '@quorate/core/compute/network';
import type { FilterUpdate } from '@quorate/core/compute/network-calls';
import { compileFilter } from '@quorate/core/compute/network-rules';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { describe, expect, it, onTestFinished } from 'vitest';
import { openFilter } from './filter';

const { signal } = new AbortController();

const setUp = () => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-filter-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  let compiled = compileFilter([], []);
  const read = () => compiled;
  const open = async () => {
    const filter = await openFilter({ clock: systemClock, logger: silentLogger }, dir);
    const compile = async (): Promise<void> => {
      const current = await filter.read(signal);
      compiled = compileFilter(current?.protectedEndpoints ?? [], current?.outboundRules ?? []);
    };
    await compile();
    return { ...filter, update: (...args: Parameters<typeof filter.update>) => filter.update(...args).then(compile) };
  };
  return {
    dir,
    open,
    blocks: (address: string, port = 8_443) =>
      read().blocked.some(
        ({ ports, ranges }) =>
          ports.includes(port) &&
          ranges.some(({ first, last }) => first <= ipv4ToNumber(address) && ipv4ToNumber(address) <= last),
      ),
    networksWithRules: () => read().networks.map(({ network }) => network),
  };
};

type Report = {
  readonly host: string;
  readonly members?: string[];
  readonly generation?: number;
  readonly revision?: number;
  readonly network?: string;
};
const createReport = (
  replica: string,
  { host, members = ['a', 'b'], generation = 1, revision = 10, network = 'default' }: Report,
): FilterUpdate => ({
  replica,
  members,
  protection: { ports: [8_443], endpoints: [{ service: 'cluster', hosts: [host], ports: [8_443] }] },
  rules: { clusterId: 'c1', generation, revision: String(revision), networks: [{ network, allow: ['api'], deny: [] }] },
});

describe('openFilter', () => {
  it('blocks the default management ports everywhere until a replica has reported', async () => {
    const { open, blocks } = setUp();
    const filter = await open();
    expect([2_379, 2_380, 8_080, 8_443, 443].map((port) => blocks('203.0.113.9', port))).toEqual([
      true,
      true,
      true,
      true,
      false,
    ]);
    await filter.update(createReport('a', { host: '198.51.100.201' }), signal);
    expect([blocks('203.0.113.9'), blocks('198.51.100.201')]).toEqual([false, true]);
  });

  it('tracks replicas that join, change their address and leave, across a restart', async () => {
    const { open, blocks } = setUp();
    const blocked = () => ['198.51.100.201', '198.51.100.202', '198.51.100.203'].filter((address) => blocks(address));
    await (await open()).update(createReport('a', { host: '198.51.100.201' }), signal);
    const filter = await open();
    await filter.update(createReport('b', { host: '198.51.100.202' }), signal);
    expect(blocked()).toEqual(['198.51.100.201', '198.51.100.202']);
    await filter.update(createReport('b', { host: '198.51.100.203' }), signal);
    expect(blocked()).toEqual(['198.51.100.201', '198.51.100.203']);
    await filter.update(createReport('a', { host: '198.51.100.201', members: ['a'] }), signal);
    expect(blocked()).toEqual(['198.51.100.201']);
  });

  it('ignores the rules and the member list of a replica that lags behind, but accepts those of a restore', async () => {
    const { open, blocks, networksWithRules } = setUp();
    const filter = await open();
    await filter.update(createReport('a', { host: '198.51.100.201', network: 'new' }), signal);
    await filter.update(
      createReport('b', { host: '198.51.100.202', network: 'old', members: ['b'], revision: 9 }),
      signal,
    );
    expect([networksWithRules(), blocks('198.51.100.201'), blocks('198.51.100.202')]).toEqual([['new'], true, true]);
    await filter.update(
      createReport('b', { host: '198.51.100.202', network: 'restored', generation: 2, revision: 3 }),
      signal,
    );
    expect(networksWithRules()).toEqual(['restored']);
  });

  it('accepts the rules of an earlier generation after a recovery is undone', async () => {
    const { open, networksWithRules } = setUp();
    await (await open()).update(
      createReport('a', { host: '198.51.100.201', network: 'recovered', generation: 2, revision: 1_000_000_010 }),
      signal,
    );
    await (await open()).update(
      createReport('a', { host: '198.51.100.201', network: 'original', generation: 1, revision: 10 }),
      signal,
    );
    expect(networksWithRules()).toEqual(['original']);
  });

  it('resolves host names', async () => {
    const { open, blocks } = setUp();
    await (await open()).update(createReport('a', { host: 'localhost' }), signal);
    expect(blocks('127.0.0.1')).toBe(true);
  });

  it('has no filter while the stored reports are corrupt', async () => {
    const { dir, open, networksWithRules } = setUp();
    writeFileSync(join(dir, 'reports.json'), '{');
    const filter = await open();
    expect(await filter.read(signal)).toBeNull();
    await filter.update(createReport('a', { host: '198.51.100.201' }), signal);
    expect(networksWithRules()).toEqual(['default']);
  });
});
