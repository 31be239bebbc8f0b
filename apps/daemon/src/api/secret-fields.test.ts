import { describe, expect, it } from 'vitest';
import { toAuditJson } from '../platform/audit/redact-input';
import { restOperations } from './rest/operations';
import { secretFieldsByProcedure } from './secret-fields';

/** Matches field names that suggest a secret. `secrets` is excluded, because it only lists a job's secret fields. */
const SECRET_NAME = /password|secret(?!s$)|^code$|^current$|^next$|token$|invit|plaintext|credential/i;

describe('secret input fields', () => {
  it('are collected for every procedure', () => {
    const secrets = secretFieldsByProcedure();
    for (const { procedure } of restOperations()) expect(secrets.has(procedure)).toBe(true);
  });

  it('include the cloud-init settings in the spec of a new VM', () => {
    expect([...(secretFieldsByProcedure().get('vms.create') ?? [])].sort()).toEqual([
      'networkConfig',
      'password',
      'sshKeys',
      'userData',
      'userDataBase64',
    ]);
  });

  it('are redacted from the audit log in every mutation if their name suggests a secret', () => {
    const secrets = secretFieldsByProcedure();
    for (const { procedure, type, input } of restOperations()) {
      if (type !== 'mutation' || input === null) continue;
      for (const name of Object.keys(input.shape).filter((field) => SECRET_NAME.test(field)))
        expect([procedure, toAuditJson({ [name]: 'hunter2-hunter2' }, secrets.get(procedure))]).toEqual([
          procedure,
          `{"${name}":"[redacted]"}`,
        ]);
    }
  });
});
