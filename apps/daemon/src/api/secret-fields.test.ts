import { describe, expect, it } from 'vitest';
import { auditText } from '../platform/audit/redact-input';
import { restOperations } from './rest/operations';
import { secretFieldsByProcedure } from './secret-fields';

/** Not `secrets`: that names the fields of a job which are secret. */
const TELLING = /password|secret(?!s$)|^code$|^current$|^next$|token$|invit|plaintext|credential/i;

describe('secrets in the inputs of procedures', () => {
  it('are known for every procedure', () => {
    const secrets = secretFieldsByProcedure();
    for (const { procedure } of restOperations()) expect(secrets.has(procedure)).toBe(true);
  });

  it('that go by a telling name never reach the audit log, whatever the procedure', () => {
    const secrets = secretFieldsByProcedure();
    for (const { procedure, type, input } of restOperations()) {
      if (type !== 'mutation' || input === null) continue;
      for (const name of Object.keys(input.shape).filter((one) => TELLING.test(one)))
        expect([procedure, auditText({ [name]: 'hunter2-hunter2' }, secrets.get(procedure))]).toEqual([
          procedure,
          `{"${name}":"[redacted]"}`,
        ]);
    }
  });
});
