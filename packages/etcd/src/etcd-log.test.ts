import { silentLogger } from '@quorate/kit/logger';
import { describe, expect, it } from 'vitest';
import { createEtcdLog } from './etcd-log';

// The line that etcd 3.5.16 logs on a learner that has received a snapshot.
const appliedSnapshot = (index: number) =>
  `{"level":"info","ts":"2026-01-01T00:00:00.000000Z","caller":"etcdserver/server.go:1233","msg":"applied snapshot","current-snapshot-index":0,"current-applied-index":0,"incoming-leader-snapshot-index":${index},"incoming-leader-snapshot-term":3}`;

const createRecordingLog = () => {
  const lines: unknown[] = [];
  const recordLevel = (level: string) => (first: unknown, message?: string) => void lines.push([level, first, message]);
  return { lines, log: createEtcdLog({ logger: { debug: recordLevel('debug'), warn: recordLevel('warn') } }) };
};

describe('createEtcdLog', () => {
  it('keeps the newest 400 lines, oldest first', () => {
    const log = createEtcdLog({ logger: silentLogger });
    for (let index = 1; index <= 410; index += 1) log.add(`{"level":"info","msg":"line ${index}"}`);
    expect(log.lastLines()).toHaveLength(400);
    expect(log.lastLines()[0]).toBe('info line 11');
    expect(log.lastLines().at(-1)).toBe('info line 410');
  });

  it('does not count a line from several minutes ago as recent', () => {
    let nowMs = 0;
    const log = createEtcdLog({ logger: silentLogger, clock: { monotonic: () => nowMs } });
    log.add('{"level":"warn","msg":"old"}');
    nowMs += 480_000;
    log.add('{"level":"fatal","msg":"new"}');
    expect([log.recentLines(), log.lastLines()]).toEqual([['fatal new'], ['warn old', 'fatal new']]);
  });

  it('formats a line as level, message and fields, without timestamp and caller', () => {
    const log = createEtcdLog({ logger: silentLogger });
    log.add(
      '{"level":"fatal","ts":"x","caller":"etcdmain/etcd.go:204","msg":"discovery failed","error":"listen tcp: in use","codes":[1,2],"stacktrace":"a\\nb"}',
    );
    expect(log.lastLines()).toEqual(['fatal discovery failed error=listen tcp: in use codes=[1,2]']);
  });

  it('keeps a non-JSON line unchanged', () => {
    const log = createEtcdLog({ logger: silentLogger });
    log.add('panic: invalid database');
    expect(log.lastLines()).toEqual(['panic: invalid database']);
  });

  it('omits the stack trace of a panic', () => {
    const log = createEtcdLog({ logger: silentLogger });
    for (const line of [
      'panic: invalid database',
      '',
      'goroutine 1 [running]:',
      'main.main()',
      '\t/build/main.go:1 +0x1d',
      '{"level":"info","msg":"again"}',
    ])
      log.add(line);
    expect(log.lastLines()).toEqual(['panic: invalid database', '', 'info again']);
  });

  it('truncates a very long line', () => {
    const log = createEtcdLog({ logger: silentLogger });
    log.add('x'.repeat(5_000));
    expect(log.lastLines()[0]).toHaveLength(400);
  });

  it('reports the highest applied snapshot index, or null before the first', () => {
    const log = createEtcdLog({ logger: silentLogger });
    log.add('{"level":"info","msg":"applying snapshot","incoming-leader-snapshot-index":90}');
    expect(log.appliedIndexSeen()).toBeNull();
    log.add(appliedSnapshot(108));
    log.add(appliedSnapshot(80));
    expect(log.appliedIndexSeen()).toBe(108n);
  });

  it('does not warn about the listeners that etcd 3.6 closes when it stops', () => {
    const { lines, log } = createRecordingLog();
    for (const error of [
      'mux: server closed',
      'http: Server closed',
      'accept tcp 127.0.0.1:2380: use of closed network connection',
      'too many open files',
    ])
      log.add(JSON.stringify({ level: 'error', msg: 'setting up serving from embedded etcd failed.', error }));
    expect(lines.map((line) => (line as string[])[0])).toEqual(['debug', 'debug', 'debug', 'warn']);
  });

  it('forwards routine lines at debug level and fatal lines as warnings', () => {
    const { log, lines } = createRecordingLog();
    log.add('{"level":"warn","msg":"slow","took":"1s"}');
    log.add('{"level":"fatal","msg":"over"}');
    expect(lines).toEqual([
      ['debug', { etcd: { level: 'warn', message: 'slow', took: '1s' } }, 'etcd log output'],
      ['warn', { etcd: { level: 'fatal', message: 'over' } }, 'etcd reported an error'],
    ]);
  });
});
