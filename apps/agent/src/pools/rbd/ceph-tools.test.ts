import { expect, it } from 'vitest';
import { toCephError } from './ceph-tools';

const POOL = { name: 'ceph', type: 'rbd', path: 'vms' } as const;

it.each([
  [2, "rbd: error opening pool 'vms': (2) No such file or directory", true, /pool or namespace does not exist/],
  [13, 'handle_auth_bad_method server allowed_methods [2]', true, /rejected the user or its key/],
  [1, 'rbd: listing images failed: (1) Operation not permitted', true, /lacks a required permission/],
  [110, "rbd: error opening pool 'vms': (110) Connection timed out", false, /no Ceph monitor responded/],
  [110, "handle_auth_bad_method\nrbd: couldn't connect to the cluster!", true, /rejected the user or its key/],
  [110, 'handle_auth_bad_method\nrbd: error opening pool', false, /no Ceph monitor responded/],
  [108, 'permission denied\n(108) Cannot send after transport endpoint shutdown', false, /transport endpoint/],
  [undefined, 'error opening pool', false, /error opening pool/],
])('classifies the error number %s with the output %j', (errno, output, isFinal, message) => {
  expect(toCephError(POOL, { errno, output })).toMatchObject({
    code: 'POOL_UNUSABLE',
    message: expect.stringMatching(message),
    data: { isFinal },
  });
});
