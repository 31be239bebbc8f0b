import type { Member } from '@quorate/core/cluster/member';
import { useSearchParams } from 'next/navigation';
import { useEffect, useEffectEvent } from 'react';
import { replaceQuery } from '../../lib/navigate';
import { listMemberActions, type MemberActionHandler } from './member-action';

/**
 * Opens the action dialog that the URL requests, such as `?do=drain&of=MEMBER_ID`. If the action is unavailable, the
 * hook opens the member's details instead, which show the reason.
 */
export const useActionFromUrl = (members: readonly Member[], onAction: MemberActionHandler): void => {
  const searchParams = useSearchParams();
  const requestedAction = searchParams.get('do');
  const id = searchParams.get('of');
  const open = useEffectEvent((action: string, memberId: string) => {
    const member = members.find((candidate) => candidate.id === memberId);
    const option =
      member &&
      listMemberActions(members, member, null).find(
        (entry) => entry.action === action && entry.disabledReason === null,
      );
    replaceQuery(option ? '' : `id=${encodeURIComponent(memberId)}`);
    if (option) onAction(option.action, member);
  });
  useEffect(() => {
    if (requestedAction !== null && id !== null) open(requestedAction, id);
  }, [requestedAction, id]);
};
