import { describe, expect, it } from 'vitest';
import { restoreFailure } from './etcdutl';

const at = { file: '/b/a.db', dataDir: '/d/etcd' };

describe('restoreFailure', () => {
  it('tells what etcdutl said last, without its log and its trace', () => {
    const stderr =
      '2026-06-06T03:15:00Z\tinfo\tsnapshot/v3_snapshot.go:248\trestoring snapshot\nError: snapshot missing hash but --skip-hash-check=false\n';
    const error = restoreFailure(at, stderr);
    expect(error).toMatchObject({
      code: 'SNAPSHOT_CORRUPT',
      message: 'etcdutl failed to restore /b/a.db: snapshot missing hash but --skip-hash-check=false',
    });
  });

  it('finds the reason of a panic before its trace', () => {
    const stderr = 'panic: invalid page type: 0: 0\n\ngoroutine 1 [running]:\nmain.main()\n\t/x/main.go:1\n';
    expect(restoreFailure(at, stderr).message).toBe('etcdutl failed to restore /b/a.db: invalid page type: 0: 0');
  });

  it('does not blame the file for a full disk or a directory that cannot be written', () => {
    expect(restoreFailure(at, 'Error: write /d/etcd/member/snap/db: no space left on device')).toMatchObject({
      code: 'NO_SPACE',
    });
    expect(restoreFailure(at, 'Error: mkdir /d/etcd: permission denied')).toMatchObject({
      code: 'FILE_PERMISSION_DENIED',
    });
    expect(restoreFailure(at, 'Error: data-dir "/d/etcd" not empty or could not be read')).toMatchObject({
      code: 'FILE_PERMISSION_DENIED',
    });
  });

  it('has words for silence', () => {
    expect(restoreFailure(at, '').message).toContain('no error message');
  });
});
