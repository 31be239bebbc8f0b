'use client';

import { useInfiniteQuery, useQuery } from '@tanstack/react-query';
import { ArchiveRestore, UserPlus, Users } from 'lucide-react';
import { useSearchParams } from 'next/navigation';
import { ReadFailure } from '../../components/failure-notice';
import type { Frame } from '../../components/frame';
import { countWords, ListSearch, NothingFound, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { useSessionState } from '../../lib/session/session-context';
import { useAddressFlag, useAddressQuery } from '../../lib/use-address-query';
import { NARROW, useMediaQuery } from '../../lib/use-media-query';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { userQuery, usersQuery } from './access-queries';
import { CreateUserDialog } from './create-user-dialog';
import { UserDrawer } from './user-drawer';
import { lastAdminReason } from './user-edit';
import { UserCards, UserTable } from './users-list';

type UsersPanelProps = Pick<Frame, 'refusalFor' | 'reader'>;

/** Who may sign in. Only administrators may see that. */
export const UsersPanel = (frame: UsersPanelProps) => {
  if (frame.reader.role === 'admin') return <AllUsers {...frame} />;
  return (
    <Panel title="Users">
      <Notice tone="info" icon={Users} title="Only administrators can view users">
        <p>
          Your role is {frame.reader.role}. You can view your own API tokens and sessions here, and change your password
          on the Account page.
        </p>
      </Notice>
    </Panel>
  );
};

const AllUsers = ({ refusalFor }: UsersPanelProps) => {
  const refusal = refusalFor('admin');
  const trpc = useTRPC();
  const search = useSearch();
  const query = useInfiniteQuery(usersQuery(trpc, search));
  const session = useSessionState();
  const selfId = session.phase === 'signed-in' ? (session.user?.id ?? null) : null;
  const openId = useSearchParams().get('user');
  const [, setQuery] = useAddressQuery();
  const [isCreating, setIsCreating] = useAddressFlag('new');
  const List = useMediaQuery(NARROW) ? UserCards : UserTable;
  const users = query.data?.pages.flatMap((page) => page.users) ?? [];
  const listed = users.find(({ id }) => id === openId);
  const isUnlisted = openId !== null && listed === undefined && !query.isPending;
  const linked = useQuery({ ...userQuery(trpc, openId ?? ''), enabled: isUnlisted });
  const open = listed ?? (isUnlisted && !linked.isError ? linked.data?.user : undefined);
  return (
    <Panel
      title="Users"
      note={countWords(query.data, { read: users.length, search })}
      actions={
        <>
          <Button size="small" icon={ArchiveRestore} onClick={() => setQuery({ removed: '1', user: null })}>
            Restore deleted user…
          </Button>
          <Button
            size="small"
            look="primary"
            icon={UserPlus}
            disabledReason={refusal}
            onClick={() => setIsCreating(true)}
          >
            Create user
          </Button>
        </>
      }
      flush
    >
      <ListSearch what="users" placeholder="Name or role" />
      {isUnlisted && linked.isError && <NoSuchUser error={linked.error} />}
      <ListState
        query={query}
        what="The users"
        isEmpty={users.length === 0}
        empty={<NothingFound search={search} />}
        more="Show more users"
      >
        <List users={users} selfId={selfId} onOpen={({ id }) => setQuery({ user: id })} />
        {users.length === 1 && search === '' && (
          <p className="border-t border-line px-4 py-3 text-soft">
            This is the only user. Create a separate user for each person, so that the audit log shows who made each
            change. A second administrator can unlock your account if you are locked out.
          </p>
        )}
      </ListState>
      {isCreating && <CreateUserDialog refusal={refusal} onClose={() => setIsCreating(false)} />}
      {open && (
        <UserDrawer
          key={open.id}
          user={open}
          refusal={refusal}
          lastAdmin={lastAdminReason(open, users, search === '' && !query.hasNextPage)}
          isSelf={open.id === selfId}
          onClose={() => setQuery({ user: null })}
        />
      )}
    </Panel>
  );
};

const NoSuchUser = ({ error }: { readonly error: unknown }) => (
  <div className="border-b border-line p-4">
    {readFailure(error).code === 'NOT_FOUND' ? (
      <Notice tone="neutral" role="status" title="User not found">
        <p className="text-soft">To restore a deleted user from a cluster backup, click “Restore deleted user”.</p>
      </Notice>
    ) : (
      <ReadFailure error={error} what="The user" />
    )}
  </div>
);
