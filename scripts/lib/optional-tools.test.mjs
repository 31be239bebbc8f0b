import { describe, expect, it } from 'vitest';
import { provideTool } from './optional-tools.mjs';
import { SetupProblem } from './problem.mjs';

const missing = () => Promise.reject(new SetupProblem('QEMU was not found', { detail: 'Install it.' }));

describe('a missing test tool', () => {
  it('fails the setup when the tool is required', async () => {
    await expect(provideTool(missing, { isRequired: true, skips: 'VM tests' })).rejects.toThrow('QEMU was not found');
  });

  it('otherwise says which tests are skipped and why', async () => {
    const result = await provideTool(missing, { isRequired: false, skips: 'VM tests' });
    expect(result).toEqual({ skipReason: 'VM tests are skipped: QEMU was not found. Install it.' });
  });

  it('does not hide a bug in the setup scripts', async () => {
    const broken = () => Promise.reject(new TypeError('bug'));
    await expect(provideTool(broken, { isRequired: false, skips: 'VM tests' })).rejects.toThrow(TypeError);
  });
});
