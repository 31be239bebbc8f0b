import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { describe, expect, it } from 'vitest';
import type { AuditRecord } from './audit-log';
import { createRejectionRecorder, type Rejection } from './rejections';

const rejection = (overrides: Partial<Rejection> = {}): Rejection => ({
  actor: { kind: 'anonymous', name: 'ada', id: null, role: null },
  from: '10.9.8.7',
  action: 'session.signIn',
  target: 'ada',
  input: '{}',
  requestId: 'r-1',
  code: 'SIGN_IN_REFUSED',
  ...overrides,
});
const setUp = () => {
  const written: AuditRecord[] = [];
  const clock = createFakeClock();
  let broken = false;
  const append = async (record: AuditRecord) => {
    if (broken) throw new Error('no quorum');
    written.push(record);
  };
  return {
    written,
    clock,
    rejections: createRejectionRecorder({ clock, append }),
    setBroken: (on: boolean) => (broken = on),
  };
};

describe('createRejectionRecorder', () => {
  it('writes the first rejections individually, and summarizes the rest in one entry', async () => {
    const { written, clock, rejections } = setUp();
    for (let index = 0; index < 1_000; index += 1)
      await rejections.note(
        rejection({
          from: `10.0.0.${index % 20}`,
          actor: { kind: 'anonymous', name: `u${index}`, id: null, role: null },
        }),
      );
    expect(written).toHaveLength(10);
    await rejections.flush();
    expect(written).toHaveLength(10);
    await clock.advance(10 * 60_000);
    await rejections.flush();
    expect(written).toHaveLength(11);
    expect(written[10]).toMatchObject({ result: 'refused', code: 'SIGN_IN_REFUSED', target: '' });
    expect(JSON.parse(written[10]?.input ?? '')).toMatchObject({
      suppressed: 990,
      addresses: expect.arrayContaining(['10.0.0.10']),
    });
    await rejections.flush();
    expect(written).toHaveLength(11);
  });

  it('gives each authenticated caller a quota that anonymous callers cannot use up', async () => {
    const { written, rejections } = setUp();
    for (let index = 0; index < 50; index += 1) await rejections.note(rejection());
    for (const name of ['bob', 'eve'])
      for (let index = 0; index < 30; index += 1)
        await rejections.note(
          rejection({ actor: { kind: 'session', name, id: name, role: 'viewer' }, code: 'FORBIDDEN' }),
        );
    expect(written.filter(({ actor }) => actor.name === 'ada')).toHaveLength(10);
    expect(written.filter(({ actor }) => actor.name === 'eve')).toHaveLength(20);
  });

  it('starts a new window after the old one ends, and retries a summary that could not be written', async () => {
    const { written, clock, rejections, setBroken } = setUp();
    for (let index = 0; index < 15; index += 1) await rejections.note(rejection());
    await clock.advance(10 * 60_000);
    setBroken(true);
    await expect(rejections.flush()).rejects.toThrow('no quorum');
    setBroken(false);
    await rejections.flush();
    await rejections.note(rejection());
    expect(written.map(({ input }) => input)).toEqual([
      ...Array(10).fill('{}'),
      '{"suppressed":5,"addresses":["10.9.8.7"],"names":["ada"]}',
      '{}',
    ]);
  });
});
