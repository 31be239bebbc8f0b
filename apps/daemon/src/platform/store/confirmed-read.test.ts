import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdStatus } from '@quorate/etcd/api';
import { describe, expect, it } from 'vitest';
import { confirmedRead } from './confirmed-read';

const status: EtcdStatus = {
  version: '3.5.16',
  memberId: 1n,
  clusterId: 2n,
  revision: 3n,
  dbSizeBytes: 0n,
  dbInUseBytes: 0n,
  leaderId: 0n,
  raftIndex: 4n,
  raftTerm: 5n,
  raftAppliedIndex: 4n,
  isLearner: false,
  errors: [],
};
const failing = (code: 'NO_LEADER' | 'NO_SPACE' | 'TIMEOUT') => async (): Promise<never> => {
  throw new AppError(code, { message: 'refused' });
};

describe('confirmedRead', () => {
  it('returns the result of the read', async () => {
    expect(await confirmedRead({ status: async () => status }, async () => 'value')).toBe('value');
  });

  it('converts NO_LEADER to NO_QUORUM if the member still has no leader', async () => {
    await expect(confirmedRead({ status: async () => status }, failing('NO_LEADER'))).rejects.toMatchObject({
      code: 'NO_QUORUM',
    });
  });

  it('converts TIMEOUT to NO_QUORUM if the member has no leader', async () => {
    await expect(confirmedRead({ status: async () => status }, failing('TIMEOUT'))).rejects.toMatchObject({
      code: 'NO_QUORUM',
    });
  });

  it('keeps TIMEOUT while there is a leader', async () => {
    await expect(
      confirmedRead({ status: async () => ({ ...status, leaderId: 7n }) }, failing('TIMEOUT')),
    ).rejects.toMatchObject({ code: 'TIMEOUT' });
  });

  it.each([
    ['a leader has been elected meanwhile', { status: async () => ({ ...status, leaderId: 7n }) }],
    ['the member does not report its status', { status: failing('NO_SPACE') }],
  ])('keeps NO_LEADER when %s', async (_when, etcd) => {
    await expect(confirmedRead(etcd, failing('NO_LEADER'))).rejects.toMatchObject({ code: 'NO_LEADER' });
  });

  it('passes other errors through', async () => {
    await expect(confirmedRead({ status: async () => status }, failing('NO_SPACE'))).rejects.toMatchObject({
      code: 'NO_SPACE',
    });
  });
});
