import { errorChain } from '@quorate/core/errors/app-error';
import { describe, expect, it } from 'vitest';
import { parseAnswerFile, runInstaller } from './installer';

describe('quorated installer', () => {
  it('does not run on a host that was not booted from the image', async () => {
    await expect(runInstaller({ unattended: true })).rejects.toMatchObject({ code: 'UNSUPPORTED' });
  });

  it('reads an answer file from a Windows editor', () => {
    expect(parseAnswerFile('\ufeffhostname: a\r\ndisks: [b]\r\n')).toEqual({ hostname: 'a', disks: ['b'] });
  });

  it.each(['"hunter2', '!hunter2 x', '*hunter2', 'hunter2: x: y'])(
    'rejects the value %s without quoting it',
    (value) => {
      let messages: string[] = [];
      try {
        parseAnswerFile(`root:\n  password: ${value}\n`);
      } catch (error) {
        messages = errorChain(error);
      }
      expect(messages).toEqual([expect.stringMatching(/^quorate-install.yaml is not valid YAML(?!.*hunter2)/)]);
    },
  );
});
