import { describe, expect, it } from 'vitest';
import { toRestoreError } from './etcdutl';

const target = { file: '/b/a.db', dataDir: '/d/etcd' };

describe('toRestoreError', () => {
  it('reports the error from etcdutl without its log lines', () => {
    const stderr =
      '2026-06-06T03:15:00Z\tinfo\tsnapshot/v3_snapshot.go:248\trestoring snapshot\nError: snapshot missing hash but --skip-hash-check=false\n';
    const error = toRestoreError(target, stderr);
    expect(error).toMatchObject({
      code: 'SNAPSHOT_CORRUPT',
      message: 'etcdutl failed to restore /b/a.db: snapshot missing hash but --skip-hash-check=false',
    });
  });

  it('reports a panic message without the stack trace', () => {
    const stderr = 'panic: invalid page type: 0: 0\n\ngoroutine 1 [running]:\nmain.main()\n\t/x/main.go:1\n';
    expect(toRestoreError(target, stderr).message).toBe('etcdutl failed to restore /b/a.db: invalid page type: 0: 0');
  });

  it('does not report a full disk or an unwritable directory as a corrupt snapshot', () => {
    expect(toRestoreError(target, 'Error: write /d/etcd/member/snap/db: no space left on device')).toMatchObject({
      code: 'NO_SPACE',
    });
    expect(toRestoreError(target, 'Error: mkdir /d/etcd: permission denied')).toMatchObject({
      code: 'FILE_PERMISSION_DENIED',
    });
    expect(toRestoreError(target, 'Error: data-dir "/d/etcd" not empty or could not be read')).toMatchObject({
      code: 'FILE_PERMISSION_DENIED',
    });
  });

  it('uses a fallback message if stderr is empty', () => {
    expect(toRestoreError(target, '').message).toContain('no error message');
  });
});
