import { describe, expect, it } from 'vitest';
import { toStartError, toStartTimeoutError } from './start-failure';

const exit = (...lastLines: readonly string[]) => ({ code: 1, signal: null, planned: false, lastLines });
const infoLine = 'info Running:  args=["etcd","--election-timeout=1000","--cert-file=/x/etcd.crt"]';

describe('toStartError', () => {
  // These are log lines of etcd 3.5, as formatted by `etcd-log.ts`.
  it.each([
    [
      'fatal discovery failed error=listen tcp 127.0.0.1:2380: bind: address already in use',
      'ETCD_START_FAILED',
      'address-in-use',
      false,
    ],
    [
      'fatal discovery failed error=listen tcp 192.0.2.1:2380: bind: cannot assign requested address',
      'ETCD_START_FAILED',
      'address-not-here',
      false,
    ],
    [
      'fatal discovery failed error=listen tcp 127.0.0.1:80: bind: permission denied',
      'ETCD_START_FAILED',
      'permission',
      false,
    ],
    [
      'warn server error error=the member has been permanently removed from the cluster',
      'MEMBER_REMOVED',
      'removed-from-cluster',
      true,
    ],
    ['fatal discovery failed error=walpb: crc mismatch', 'DATA_DIR_CORRUPT', 'data-corrupt', true],
    ['panic: invalid database', 'DATA_DIR_CORRUPT', 'data-corrupt', true],
    // etcd logs this after it has "repaired" a log by truncating the unreadable part.
    ['panic: cannot use none as id', 'DATA_DIR_CORRUPT', 'data-corrupt', true],
    [
      'panic: tocommit(31) is out of range [lastIndex(9)]. Was the raft log corrupted, truncated, or lost?',
      'DATA_DIR_CORRUPT',
      'data-corrupt',
      true,
    ],
    [
      'panic failed to recover v3 backend from snapshot error=failed to find database snapshot file',
      'DATA_DIR_CORRUPT',
      'data-corrupt',
      true,
    ],
    [
      'fatal discovery failed error=90d0d5a9e8b9a8a5 found data inconsistency with peers',
      'DATA_DIR_CORRUPT',
      'data-corrupt',
      true,
    ],
    [
      'fatal failed to save Raft hard state and entries error=write /data/member/wal/0.wal: no space left on device',
      'ETCD_START_FAILED',
      'disk-full',
      false,
    ],
    [
      'fatal discovery failed error=couldn\'t find local name "a" in the initial cluster configuration',
      'ETCD_START_FAILED',
      'initial-cluster',
      false,
    ],
    [
      'fatal discovery failed error=error validating peerURLs: member count is unequal',
      'ETCD_START_FAILED',
      'initial-cluster',
      false,
    ],
    ['fatal discovery failed error=open /x/peer.crt: no such file or directory', 'CERT_INVALID', 'certificate', false],
    ['fatal discovery failed error=tls: private key does not match public key', 'CERT_INVALID', 'certificate', false],
    [
      'warn failed to verify flags error=--election-timeout[200ms] should be at least as 5 times as --heartbeat-interval[100ms]',
      'ETCD_START_FAILED',
      'timers',
      false,
    ],
    ['fatal discovery failed error=something new', 'ETCD_START_FAILED', 'unknown', false],
  ])('maps "%s" to %s with reason %s', (line, code, reason, permanent) => {
    const error = toStartError(exit(infoLine, line));
    expect([error.code, error.data.reason, error.data.permanent]).toEqual([code, reason, permanent]);
    expect(error.data.lastLines).toEqual([infoLine, line]);
  });

  it('prefers fatal lines over warnings about peers', () => {
    const error = toStartError(
      exit(
        'fatal discovery failed error=walpb: crc mismatch',
        'warn rejected connection error=remote error: tls: bad certificate',
      ),
    );
    expect(error.data.reason).toBe('data-corrupt');
  });

  it('reports the signal instead of earlier errors if another process killed etcd', () => {
    const survived = exit(
      'warn request cluster ID mismatch',
      'error failed to purge snap file error=permission denied',
    );
    const error = toStartError({ ...survived, code: null, signal: 'SIGKILL' });
    expect([error.message, error.data.reason, error.data.permanent]).toEqual([
      'etcd was terminated by SIGKILL',
      'unknown',
      false,
    ]);
  });

  it('ignores info lines, which quote all flags', () => {
    expect(toStartError(exit(infoLine)).data.reason).toBe('unknown');
  });

  it('reports the exit status or signal if no cause is recognized', () => {
    expect(toStartError(exit()).message).toBe('etcd exited with status 1');
    expect(toStartError(exit('fatal discovery failed error=something new', infoLine)).message).toBe(
      'etcd exited with status 1: fatal discovery failed error=something new',
    );
    expect(toStartError({ ...exit(), code: null, signal: 'SIGKILL' }).message).toBe('etcd was terminated by SIGKILL');
  });
});

describe('toStartTimeoutError', () => {
  it('suggests missing peers if there are no warnings', () => {
    const error = toStartTimeoutError(300, [infoLine]);
    expect([error.code, error.data.reason]).toEqual(['ETCD_START_FAILED', 'not-in-time']);
    expect(error.hint).toContain('majority');
  });

  it('uses the cause from a warning, but never marks it as permanent', () => {
    const error = toStartTimeoutError(300, [
      'warn request cluster ID mismatch',
      'warn request sent was ignored by remote peer due to cluster ID mismatch',
    ]);
    expect([error.code, error.data.reason, error.data.permanent]).toEqual([
      'ETCD_START_FAILED',
      'cluster-id-mismatch',
      undefined,
    ]);
  });
});
