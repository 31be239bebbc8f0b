import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { anyKind } from '../../kit/job-kind';
import { encodeJson } from '../../store/jobs-records';
import { createKindRoom, fitsWithin, peekKind, roomOfKinds } from './kind-room';
import { pickJobs } from './pick-jobs';
import { createReadyWindow } from './ready-window';

const kindOf = (kind: string, concurrency?: number) =>
  anyKind({ kind, schema: z.object({}), run: () => null, ...(concurrency === undefined ? {} : { concurrency }) });
const kinds = new Map([kindOf('a.slow', 2), kindOf('b.free')].map((kind) => [kind.kind, kind]));
const bytesOf = (kind: string): Uint8Array => encodeJson({ v: 1, kind, queue: 'q', payload: { kind: 'b.free' } });
const jobOf = (kind: string, rank = 1) => ({ key: `/live/00/q/${rank}`, rank: String(rank), modRevision: BigInt(rank), value: bytesOf(kind) });
const kvOf = (kind: string, rank: number) => {
  const text = String(rank).padStart(6, '0');
  return { key: `/live/00/q/${text}`, value: bytesOf(kind), createRevision: 1n, modRevision: 1n, lease: 0n };
};
/** A shard with these kinds of jobs, in this order. */
const viewOf = (...queued: string[]) => {
  const window = createReadyWindow({ kvs: queued.map(kvOf), more: false, claimed: new Set(), revision: 1n });
  return {
    view: {
      shard: '00',
      fence: 1n,
      windows: new Map([['q', window]]),
      windowOf: () => window,
      isRead: () => true,
      refill: () => undefined,
      follow: async () => undefined,
    },
    window,
  };
};
const kindsOf = (picked: readonly { readonly job: { readonly value: Uint8Array } }[]) => picked.map(({ job }) => peekKind(job.value));

describe('the kind of a stored job', () => {
  it('is read without parsing the whole, and never from its payload', () => {
    expect(peekKind(bytesOf('http.request'))).toBe('http.request');
    expect(peekKind(new TextEncoder().encode('{"payload":{},"v":1,"kind":"x"}'))).toBeNull();
    expect(peekKind(new TextEncoder().encode('{broken'))).toBeNull();
    expect(peekKind(new Uint8Array())).toBeNull();
    const inside = new Uint8Array(Buffer.concat([Buffer.from('xx'), bytesOf('a.slow')])).subarray(2);
    expect(peekKind(inside)).toBe('a.slow');
  });
});

describe('the room of kinds', () => {
  it('counts what runs, what is about to, and what it lets through', () => {
    const fits = createKindRoom(kinds)((kind) => (kind === 'a.slow' ? 1 : 99), []);
    expect([fits?.(jobOf('a.slow')), fits?.(jobOf('a.slow')), fits?.(jobOf('b.free'))]).toEqual([true, false, true]);
    expect(createKindRoom(kinds)(() => 1, ['a.slow'])?.(jobOf('a.slow'))).toBe(false);
  });

  it('is told to others as what is left of limited kinds, never less than nothing', () => {
    expect(roomOfKinds(kinds, () => 1)).toEqual({ 'a.slow': 1 });
    expect(roomOfKinds(kinds, () => 7)).toEqual({ 'a.slow': 0 });
    expect(roomOfKinds(new Map([['b.free', kindOf('b.free')]]), () => 0)).toBeUndefined();
    const fits = fitsWithin(Object.entries({ 'a.slow': 1 }));
    expect([fits(jobOf('a.slow')), fits(jobOf('a.slow')), fits(jobOf('b.free'))]).toEqual([true, false, true]);
  });

  it('asks nobody while no kind is limited', () => {
    expect(createKindRoom(new Map([['b.free', kindOf('b.free')]]))(() => 0, [])).toBeNull();
  });
});

describe('picking', () => {
  const fits = () => createKindRoom(kinds)(() => 1, []);

  it('looks past jobs that may not run yet, and leaves them in their places', () => {
    const { view, window } = viewOf('a.slow', 'a.slow', 'a.slow', 'b.free', 'a.slow', 'b.free');
    expect(kindsOf(pickJobs([view], { limit: 10, room: () => 100, fits: fits() }))).toEqual(['a.slow', 'b.free', 'b.free']);
    expect(window.size()).toBe(3);
    expect(kindsOf(pickJobs([view], { limit: 10, room: () => 100 }))).toEqual(['a.slow', 'a.slow', 'a.slow']);
  });

  it('does not count them against the room of their queue', () => {
    const { view } = viewOf('a.slow', 'a.slow', 'a.slow', 'b.free', 'b.free', 'b.free');
    expect(kindsOf(pickJobs([view], { limit: 10, room: () => 3, fits: fits() }))).toEqual(['a.slow', 'b.free', 'b.free']);
  });

  it('looks only so far', () => {
    const { view, window } = viewOf(...new Array<string>(150).fill('a.slow'), 'b.free');
    expect(kindsOf(pickJobs([view], { limit: 10, room: () => 100, fits: fits() }))).toEqual(['a.slow']);
    expect(window.size()).toBe(150);
  });

  it('takes nothing when there is no room at all', () => {
    const { view, window } = viewOf('b.free');
    expect(pickJobs([view], { limit: 0, room: () => 100 })).toEqual([]);
    expect(pickJobs([view], { limit: 5, room: () => 0 })).toEqual([]);
    expect(window.size()).toBe(1);
  });
});
