// Tests the names, times and durations that a new job accepts.
import { describe, expect, it } from 'vitest';
import { EnqueueJobSchema } from './jobs';
import { RegisterWorkerInputSchema } from './workers';

const parse = (fields: object) => EnqueueJobSchema.safeParse({ kind: 'a', ...fields }).data;

describe('names', () => {
  it.each(['sendEmail', 'send_email', 'mail:welcome', 'send mail', '@app/mail', '{mail}', '__default__', 'envío', '1'])(
    'accepts %j unchanged as a kind, a queue and a worker name',
    (name) => {
      expect(parse({ kind: name, queue: name })).toMatchObject({ kind: name, queue: name });
      expect(RegisterWorkerInputSchema.parse({ name }).name).toBe(name);
    },
  );

  it.each(['', '-a', ' a', 'a ', '..', 'a\nb', 'a\u200Bb', '\uD800', '["vms",null,"n1"]', 'a'.repeat(129)])(
    'rejects %j',
    (name) => expect([parse({ kind: name }), parse({ queue: name })]).toEqual([undefined, undefined]),
  );

  it.each([{ kind: 'VM.Delete' }, { queue: 'VMs' }, { queue: '\uFF56ms' }])('rejects the look-alike %j', (fields) => {
    expect(parse(fields)).toBeUndefined();
  });
});

describe('times and durations', () => {
  it.each([
    ['500ms', 500],
    ['1.5h', 5_400_000],
    ['1h30m', 5_400_000],
    ['5 minutes', 300_000],
    ['1 Hour, 30 mins', 5_400_000],
    ['1 day 01:00:30', 90_030_000],
    ['P1DT5M', 86_700_000],
    ['2 weeks', 1_209_600_000],
    ['-5ms', 0],
  ])('reads the delay %j as %d ms', (delay, ms) => expect(parse({ delay })?.delay).toBe(ms));

  it.each(['', '5', 'P', 'P1M', '1M', '1 month', '5 minutes ago', '--5s', '999999999d'])(
    'rejects the delay %j',
    (delay) => {
      expect(parse({ delay })).toBeUndefined();
    },
  );

  it('accepts a time with an offset, but no negative timeout', () => {
    expect([parse({ runAt: '2020-01-02T03:04:05+02:00' })?.kind, parse({ timeout: '-1s' })]).toEqual(['a', undefined]);
  });
});
