import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, it } from 'vitest';

it('kills the processes that an interrupted program leaves behind', async () => {
  const script = `import { runInTerminal } from ${JSON.stringify(new URL('exec.mjs', import.meta.url))};
    process.exitCode = await runInTerminal('sh', ['-c', 'sleep 600 & echo started; wait']);`;
  const runner = spawn(process.execPath, ['--input-type=module', '--eval', script]);
  await once(runner.stdout, 'data');
  runner.kill('SIGTERM');
  // This event requires that `sleep` has closed the output too.
  expect(await once(runner, 'close')).toEqual([143, null]);
});
