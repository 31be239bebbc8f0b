import { describe, expect, it } from 'vitest';
import { exec } from './exec';
import { isProcessAlive } from './process-info';

describe('exec', () => {
  it('returns the exit status and the output, and does not use a shell', async () => {
    expect(await exec('sh', ['-c', 'echo out; echo err >&2; exit 3'])).toEqual({
      code: 3,
      stdout: 'out\n',
      stderr: 'err\n',
    });
    expect((await exec('echo', ['$HOME; ls'])).stdout).toBe('$HOME; ls\n');
  });

  it('passes only the specified environment to the command', async () => {
    expect((await exec('/usr/bin/env', [], { env: { A: '1' } })).stdout).toBe('A=1\n');
  });

  it('truncates output at maxBytes and lets the command finish', async () => {
    const result = await exec(
      'sh',
      ['-c', 'i=0; while [ $i -lt 5000 ]; do echo 0123456789012345678; i=$((i+1)); done'],
      { maxBytes: 1_000 },
    );
    expect(result.code).toBe(0);
    expect(result.stdout).toHaveLength(1_000);
  });

  it('kills a command after the timeout, even if a grandchild keeps its output open', async () => {
    await expect(exec('sh', ['-c', 'sleep 30 & wait'], { timeoutMs: 50 })).rejects.toMatchObject({ code: 'TIMEOUT' });
  });

  it('kills the command and rejects with the abort reason when canceled', async () => {
    const stop = new AbortController();
    const running = exec('sleep', ['30'], { signal: stop.signal });
    stop.abort(new Error('stopping'));
    await expect(running).rejects.toThrow('stopping');
  });

  it('kills the child processes of a canceled command if killsGroup is set', async () => {
    const stop = new AbortController();
    let grandchild = 0;
    const onOutput = (_: unknown, chunk: Buffer): void => {
      grandchild = Number(chunk);
      stop.abort(new Error('stopping'));
    };
    await expect(
      exec('sh', ['-c', 'sleep 300 & echo $!; wait'], { signal: stop.signal, killsGroup: true, onOutput }),
    ).rejects.toThrow('stopping');
    await expect.poll(() => isProcessAlive(grandchild, null)).toBe(false);
  });

  it('names the missing command in the error', async () => {
    await expect(exec('/no/such/command', [])).rejects.toMatchObject({
      code: 'UNSUPPORTED',
      message: 'cannot run /no/such/command',
    });
  });
});
