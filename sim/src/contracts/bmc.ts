/** What Quorate relies on in a BMC. `bmc.sim.ts` runs this on the model, and `bmc.int.test.ts` on real servers. */
import assert from 'node:assert/strict';
import { type BmcLogin, readHardwareIds, readPower, switchPower } from '@quorate/host/bmc';
import { createTestPass } from '@quorate/kit/testing/test-pass';

export type BmcSubject = {
  readonly searchPath: string;
  /** The login of a BMC whose server is on. */
  readonly login: BmcLogin;
  /** The server's system UUID, without hyphens. */
  readonly uuid: string;
  /** Makes the BMC accept power commands without an effect. */
  readonly ignoreCommands?: () => unknown;
};

export const checkBmcContract = async ({ searchPath, login, uuid, ignoreCommands }: BmcSubject): Promise<void> => {
  const call = { searchPath, signal: createTestPass(new AbortController().signal) };
  const [system] = await readHardwareIds(login, [], call);
  assert.ok(system?.hardwareIds.includes(`uuid:${uuid}`));
  const wrong = { ...login, password: 'not the password' };
  await assert.rejects(readHardwareIds(wrong, [], call), { code: 'BMC_FAILED', message: /rejected the login/ });
  await assert.rejects(readPower(wrong, call), { code: 'BMC_FAILED' });
  const identified = { ...login, systemPath: system?.path ?? null };
  assert.equal(await readPower(identified, call), 'on');
  for (const state of ['off', 'off', 'on'] as const) {
    await switchPower(identified, state, call);
    assert.equal(await readPower(identified, call), state);
  }
  if (ignoreCommands === undefined) return;
  await ignoreCommands();
  await assert.rejects(switchPower(identified, 'off', call), { code: 'BMC_FAILED', message: /Timed out/ });
};
