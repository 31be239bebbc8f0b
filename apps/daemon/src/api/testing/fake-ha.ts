import type { HaHold, HaStatus } from '@quorate/core/api/ha';
import type { ApiServices } from '../../platform/rpc/services';

/** Creates an HA service in memory. Node n1 confirms every change immediately, and `lostNode` confirms none. */
export const fakeHa = (lostNode?: string): ApiServices['ha'] => {
  let holds: HaHold[] = [];
  let isOff = false;
  const status = async (): Promise<HaStatus> => {
    const isSuspended = holds.length > 0;
    const nodes: HaStatus['nodes'] = [{ name: 'n1', state: isSuspended ? 'disarmed' : 'armed', isAlive: true }];
    const lostState = isSuspended ? 'disarming' : 'armed';
    if (lostNode !== undefined) nodes.push({ name: lostNode, state: isOff ? 'off' : lostState, isAlive: false });
    if (!isSuspended) return { state: 'armed', holds, nodes };
    return { state: lostNode === undefined || isOff ? 'suspended' : 'suspending', holds, nodes };
  };
  return {
    status,
    suspend: ({ holder, reason }, { actor }) => {
      holds = [{ holder, reason, by: actor?.name ?? 'quorate', since: '2026-01-02T03:04:05.000Z' }];
      return status();
    },
    resume: ({ holder }) => {
      holds = holds.filter((hold) => hold.holder !== holder);
      return status();
    },
    confirmOff: ({ name, confirm }) => {
      isOff ||= name === lostNode && confirm === name;
      return status();
    },
  };
};
