import { expect, it, onTestFinished } from 'vitest';
import type { Backend } from './backend';
import { createGrant } from './grant';
import { withLock } from './lock';
import { withOutageRetries } from './outage-retry';
import { createRestBackend } from './rest-backend';
import { createTestRepository } from './testing/test-repository';

it('gives a client its lock if the grant is renewed between the write and its response', async () => {
  const repository = await createTestRepository();
  const renewed = createGrant(repository.backend, 'append');
  const saveAndFail: Backend['save'] = async (file, content, signal) => {
    await repository.backend.save(file, content, signal);
    grant.revoke();
    grant = renewed;
  };
  let grant = createGrant({ ...repository.backend, save: saveAndFail }, 'append');
  const backend = createRestBackend('test', async () => grant.connect());
  onTestFinished(backend.close);

  await withOutageRetries({ ...repository, backend }, undefined, (retrying) =>
    withLock(retrying, 'shared', (lock) => lock.verify()),
  );
  expect(grant).toBe(renewed);
});
