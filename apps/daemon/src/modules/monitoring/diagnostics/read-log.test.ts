import { LogQuerySchema } from '@quorate/core/api/diagnostics';
import { createLogTail, type LogTail } from '@quorate/kit/log-tail';
import { createLogger } from '@quorate/kit/logger';
import { describe, expect, it } from 'vitest';
import { readLog } from './read-log';

const createTestLog = (maxChars?: number) => {
  const tail = createLogTail(maxChars);
  return { tail, logger: createLogger({ level: 'info', stream: { write: () => undefined }, forJournal: true, tail }) };
};
const read = (tail: LogTail, query: object = {}) => readLog(tail, LogQuerySchema.parse(query));
const messages = (tail: LogTail, query?: object) => read(tail, query).lines.map(({ message }) => message);

describe('readLog', () => {
  it('filters by level, text and limit, and continues after a cursor', () => {
    const { tail, logger } = createTestLog();
    logger.info({ component: 'jobs', held: 11 }, 'one');
    logger.warn({ chain: ['no room'] }, 'two');
    logger.error('three');
    expect(read(tail).lines[1]).toMatchObject({
      level: 'warn',
      message: 'two',
      facts: 'chain=["no room"]',
      at: expect.stringMatching(/Z$/),
    });
    expect([
      messages(tail, { level: 'warn' }),
      messages(tail, { text: 'COMPONENT=j' }),
      messages(tail, { limit: 1 }),
    ]).toEqual([['two', 'three'], ['one'], ['three']]);
    const { cursor } = read(tail, { text: 'nothing says this' });
    logger.info('four');
    expect(read(tail, { after: cursor })).toMatchObject({ lines: [{ message: 'four' }], hasGap: false });
  });

  it('keeps warnings during a flood of info lines, and reports gaps', () => {
    const { tail, logger } = createTestLog(1_000);
    const { cursor: after } = read(tail);
    logger.warn('before the flood');
    for (let count = 0; count < 100; count += 1) logger.info('flood');
    expect(messages(tail)[0]).toBe('before the flood');
    expect(messages(tail).length).toBeLessThan(20);
    expect([
      read(tail, { after }).hasGap,
      read(tail, { after, level: 'warn' }).hasGap,
      read(createTestLog().tail, { after }).hasGap,
    ]).toEqual([true, false, true]);
  });

  it('redacts tokens and excludes them from the search', () => {
    const { tail, logger } = createTestLog();
    logger.warn({ chain: ['qrt_api_abcdefgh.plugh was refused'] }, 'refused');
    expect(read(tail).lines[0]?.facts).toBe('chain=["[redacted] was refused"]');
    expect(messages(tail, { text: 'plugh' })).toEqual([]);
  });

  it("parses etcd's log lines, including panic output", () => {
    const tail = createLogTail();
    tail.add(
      '{"level":"info","ts":"2026-06-06T05:15:00.123456+0200","caller":"raft.go:1","msg":"became leader","term":2}',
      false,
    );
    tail.add('panic: something', true);
    expect(read(tail).lines).toMatchObject([
      { at: '2026-06-06T03:15:00.123Z', level: 'info', message: 'became leader', facts: 'term=2' },
      { at: '', level: 'error', message: 'panic: something' },
    ]);
  });
});
