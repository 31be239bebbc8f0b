'use client';

import type { Member } from '@quorate/core/cluster/member';
import { useSearchParams } from 'next/navigation';
import { useEffect, useEffectEvent } from 'react';
import { replaceQuery } from '../../lib/navigate';
import { type ActOnMember, offersOf } from './member-action';

/** `?do=drain&of=ID` opens that dialog; where it cannot be done, the details of the member, which say why. */
export const useAskedAction = (members: readonly Member[], act: ActOnMember): void => {
  const address = useSearchParams();
  const asked = address.get('do');
  const id = address.get('of');
  const open = useEffectEvent((action: string, of: string) => {
    const member = members.find((one) => one.id === of);
    const offer =
      member && offersOf(members, member, null).find((one) => one.action === action && one.disabledReason === null);
    replaceQuery(offer ? '' : `id=${encodeURIComponent(of)}`);
    if (offer) act(offer.action, member);
  });
  useEffect(() => {
    if (asked !== null && id !== null) open(asked, id);
  }, [asked, id]);
};
