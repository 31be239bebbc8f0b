'use client';

import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { Member } from '@quorate/core/cluster/member';
import type { MemberAction } from '@quorate/core/cluster/member-actions';
import { useSearchParams } from 'next/navigation';
import { type ReactNode, useState } from 'react';
import { sortMembers } from '../../components/member-label';
import { usePreload } from '../../lib/lazy-part';
import { replaceQuery } from '../../lib/navigate';
import { useMediaQuery } from '../../lib/use-media-query';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { countMembers } from './count-members';
import { MemberCards } from './member-cards';
import { allMemberDialogs, memberDialogs } from './member-dialogs';
import { MemberDrawer } from './member-drawer';
import { MemberTable } from './member-table';
import { MEMBERS_ANCHOR } from './members-anchor';
import { useAskedAction } from './use-asked-action';

/** Where the table would have to be scrolled sideways. */
const NO_TABLE = '(width < 90rem)';

type MembersPanelProps = {
  readonly status: ClusterStatus;
  readonly refusal: string | null;
  /** How the lag of a member went. */
  readonly historyOf: (member: Member) => ReactNode;
};

/** Every member with every figure and what can be done with it. `?id=` in the address opens one. */
export const MembersPanel = ({ status, refusal, historyOf }: MembersPanelProps) => {
  const [doing, setDoing] = useState<{ readonly action: MemberAction; readonly member: Member } | null>(null);
  const [news, setNews] = useState<string | null>(null);
  usePreload(allMemberDialogs);
  const openId = useSearchParams().get('id');
  const open = status.members.find((member) => member.id === openId) ?? null;
  const members = sortMembers(status.members);
  const List = useMediaQuery(NO_TABLE) ? MemberCards : MemberTable;
  const act = (action: MemberAction, member: Member): void => {
    setNews(null);
    setDoing({ action, member });
  };
  useAskedAction(status.members, act);
  const Dialog = doing && memberDialogs[doing.action].Part;
  return (
    <>
      {news !== null && (
        <Notice
          tone="ok"
          role="status"
          title={news}
          actions={
            <Button size="small" look="quiet" onClick={() => setNews(null)}>
              Dismiss
            </Button>
          }
        />
      )}
      {openId !== null && open === null && (
        <Notice
          tone="neutral"
          role="status"
          title={`No replica has the member ID ${openId}`}
          actions={
            <Button size="small" onClick={() => replaceQuery('')}>
              Show all
            </Button>
          }
        >
          <p className="text-soft">The replica was removed, or the link belongs to another cluster.</p>
        </Notice>
      )}
      <Panel id={MEMBERS_ANCHOR} title="Replicas" note={countMembers(members)} flush>
        <List
          members={members}
          all={status.members}
          refusal={refusal}
          onOpen={(id) => replaceQuery(`id=${id}`)}
          onAct={act}
        />
      </Panel>
      <MemberDrawer
        status={status}
        member={open}
        refusal={refusal}
        history={open && historyOf(open)}
        onAct={act}
        onClose={() => replaceQuery('')}
      />
      {doing && Dialog && (
        <Dialog
          key={`${doing.action} ${doing.member.id}`}
          member={doing.member}
          refusal={refusal}
          onClose={() => setDoing(null)}
          onDone={(text) => {
            setDoing(null);
            setNews(text);
            if (doing.action === 'remove' || doing.action === 'evict') replaceQuery('');
          }}
        />
      )}
    </>
  );
};
