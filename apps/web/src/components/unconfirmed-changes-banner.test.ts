import { describe, expect, it } from 'vitest';
import { describeChange } from './unconfirmed-changes-banner';

const describeApplied = (procedure: string): string =>
  describeChange({ idempotencyKey: 'key', procedure, result: 'applied' }).text;

describe('the message for a change that was applied after its dialog was closed', () => {
  it('says how to replace a secret that was never shown', () => {
    expect(describeApplied('joinTokens.create')).toContain('Revoke the token and create a new one.');
  });

  it('only confirms a change that returned no secret', () => {
    expect(describeApplied('vms.create')).toMatch(/was applied\.$/);
  });
});
