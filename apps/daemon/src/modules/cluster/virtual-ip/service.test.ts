import { AppError } from '@quorate/core/errors/app-error';
import { expect, it } from 'vitest';
import { listEligible } from './service';

/** Returns the eligible replicas as n1 sees them. The replicas in `blocked` reject credentials. */
const listNames = (blocked: readonly string[], inMaintenance: readonly string[] = []): string[] => {
  const members = ['n1', 'n2', 'n3'].map((name) => ({
    id: name,
    name,
    isSelf: name === 'n1',
    role: 'voter',
    phase: 'ready',
    maintenance: inMaintenance.includes(name) ? {} : null,
  }));
  const reason = blocked.includes('n1') ? new AppError('STARTING', { message: 'waiting for revocations' }) : null;
  const context = {
    access: { getBlockReason: () => reason },
    observer: {
      feed: { get: () => ({ members }) },
      getPeerReport: (id: string) => ({ status: { programs: { isServing: !blocked.includes(id) } } }),
    },
  } as unknown as Parameters<typeof listEligible>[0];
  return listEligible(context).map(({ name }) => name);
};

it('leaves the virtual IP to the replicas that accept credentials, even in maintenance mode', () => {
  expect(listNames(['n1'])).toEqual(['n2', 'n3']);
  expect(listNames(['n2', 'n3'], ['n1'])).toEqual(['n1']);
});

it('keeps the virtual IP available if every replica rejects credentials', () => {
  expect(listNames(['n1', 'n2', 'n3'], ['n3'])).toEqual(['n1', 'n2']);
});
