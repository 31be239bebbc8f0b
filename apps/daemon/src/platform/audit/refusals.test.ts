import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { describe, expect, it } from 'vitest';
import type { AuditRecord } from './audit-log';
import { createRefusals, type Refusal } from './refusals';

const refusal = (part: Partial<Refusal> = {}): Refusal => ({
  actor: { kind: 'anonymous', name: 'ada', id: null, role: null },
  from: '10.9.8.7',
  action: 'session.signIn',
  target: 'ada',
  input: '{}',
  requestId: 'r-1',
  code: 'SIGN_IN_REFUSED',
  ...part,
});
const setUp = () => {
  const written: AuditRecord[] = [];
  const clock = createFakeClock();
  let broken = false;
  const append = async (record: AuditRecord) => {
    if (broken) throw new Error('no quorum');
    written.push(record);
  };
  return { written, clock, refusals: createRefusals({ clock, append }), setBroken: (on: boolean) => (broken = on) };
};

describe('refusals before anything ran', () => {
  it('are written one by one, then counted, then told in one entry', async () => {
    const { written, clock, refusals } = setUp();
    for (let at = 0; at < 1_000; at += 1)
      await refusals.note(
        refusal({ from: `10.0.0.${at % 20}`, actor: { kind: 'anonymous', name: `u${at}`, id: null, role: null } }),
      );
    expect(written).toHaveLength(10);
    await refusals.flush();
    expect(written).toHaveLength(10);
    await clock.advance(10 * 60_000);
    await refusals.flush();
    expect(written).toHaveLength(11);
    expect(written[10]).toMatchObject({ result: 'refused', code: 'SIGN_IN_REFUSED', target: '' });
    expect(JSON.parse(written[10]?.input ?? '')).toMatchObject({
      suppressed: 990,
      addresses: expect.arrayContaining(['10.0.0.10']),
    });
    await refusals.flush();
    expect(written).toHaveLength(11);
  });

  it('of known callers have an allowance each, which strangers cannot use up', async () => {
    const { written, refusals } = setUp();
    for (let at = 0; at < 50; at += 1) await refusals.note(refusal());
    for (const name of ['bob', 'eve'])
      for (let at = 0; at < 30; at += 1)
        await refusals.note(refusal({ actor: { kind: 'session', name, id: name, role: 'viewer' }, code: 'FORBIDDEN' }));
    expect(written.filter(({ actor }) => actor.name === 'ada')).toHaveLength(10);
    expect(written.filter(({ actor }) => actor.name === 'eve')).toHaveLength(20);
  });

  it('begin anew after a window, and a summary that could not be written is not lost', async () => {
    const { written, clock, refusals, setBroken } = setUp();
    for (let at = 0; at < 15; at += 1) await refusals.note(refusal());
    await clock.advance(10 * 60_000);
    setBroken(true);
    await expect(refusals.flush()).rejects.toThrow('no quorum');
    setBroken(false);
    await refusals.flush();
    await refusals.note(refusal());
    expect(written.map(({ input }) => input)).toEqual([
      ...Array(10).fill('{}'),
      '{"suppressed":5,"addresses":["10.9.8.7"],"names":["ada"]}',
      '{}',
    ]);
  });
});
