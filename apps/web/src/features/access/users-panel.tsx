import { formatProjectRoles } from '@quorate/core/access/project-access';
import type { User } from '@quorate/core/api/access';
import { useInfiniteQuery, useQuery } from '@tanstack/react-query';
import { UserPlus, Users } from 'lucide-react';
import { useSearchParams } from 'next/navigation';
import { ReadFailure } from '../../components/failure-notice';
import { formatListCount, ListSearch, NothingFound, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import type { PageContext } from '../../components/page-context';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { capitalize } from '../../lib/format';
import { useSessionState } from '../../lib/session/session-context';
import { useQueryFlag, useQueryParams } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { DataTable } from '../../ui/data-table';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { userQuery, usersQuery } from './access-queries';
import { CreateUserDialog } from './create-user-dialog';
import { UserDrawer } from './user-drawer';
import { LastSignIn, SignInMethod, UserIdentity, UserStateMark } from './user-facts';

type UsersListProps = {
  readonly users: readonly User[];
  readonly selfId: string | null;
  readonly onOpen: (user: User) => void;
  /** Whether the list has more pages. */
  readonly isPartial: boolean;
};

type UsersPanelProps = Pick<PageContext, 'disabledReasonFor' | 'currentUser'>;

/** Lists and manages users. Only administrators can view users, so other roles see a notice instead. */
export const UsersPanel = (frame: UsersPanelProps) => {
  if (frame.currentUser.role === 'admin') return <AllUsers {...frame} />;
  return (
    <Panel title="Users">
      <Notice tone="info" icon={Users} title="Only administrators can view users">
        <p>
          Your role is {frame.currentUser.role}. You can view your own API tokens and sessions here, and change your
          password on the Account page.
        </p>
      </Notice>
    </Panel>
  );
};

/**
 * The user list for administrators. `?user=ID` opens a user's drawer. If that user is not on a loaded page of the list,
 * the user is fetched separately.
 */
const AllUsers = ({ disabledReasonFor }: UsersPanelProps) => {
  const disabledReason = disabledReasonFor('admin');
  const trpc = useTRPC();
  const search = useSearch();
  const query = useInfiniteQuery(usersQuery(trpc, search));
  const session = useSessionState();
  const selfId = session.phase === 'signed-in' ? (session.user?.id ?? null) : null;
  const selectedId = useSearchParams().get('user');
  const [, setQuery] = useQueryParams();
  const [isCreating, setIsCreating] = useQueryFlag('new');
  const users = query.data?.pages.flatMap((page) => page.users) ?? [];
  const listedUser = users.find(({ id }) => id === selectedId);
  const isUnlisted = selectedId !== null && listedUser === undefined && !query.isPending;
  const unlistedUserQuery = useQuery({ ...userQuery(trpc, selectedId ?? ''), enabled: isUnlisted });
  const selectedUser =
    listedUser ?? (isUnlisted && !unlistedUserQuery.isError ? unlistedUserQuery.data?.user : undefined);
  return (
    <Panel
      title="Users"
      note={formatListCount(query.data, { read: users.length, search })}
      actions={
        <Button
          size="small"
          variant="primary"
          icon={UserPlus}
          disabledReason={disabledReason}
          onClick={() => setIsCreating(true)}
        >
          Create user
        </Button>
      }
      flush
    >
      <ListSearch itemsName="users" placeholder="Name or role" />
      {isUnlisted && unlistedUserQuery.isError && <UserLoadError error={unlistedUserQuery.error} />}
      <ListState
        query={query}
        subject="The users"
        isEmpty={users.length === 0}
        empty={<NothingFound search={search} />}
        loadMoreLabel="Show more users"
      >
        <UserTable
          users={users}
          isPartial={query.hasNextPage}
          selfId={selfId}
          onOpen={({ id }) => setQuery({ user: id })}
        />
      </ListState>
      {isCreating && <CreateUserDialog disabledReason={disabledReason} onClose={() => setIsCreating(false)} />}
      {selectedUser && (
        <UserDrawer
          key={selectedUser.id}
          user={selectedUser}
          disabledReason={disabledReason}
          lastAdminReason={
            selectedUser.id === query.data?.pages[0]?.lastAdminId
              ? `${selectedUser.userName} is the only enabled administrator. Give another user the admin role first.`
              : null
          }
          isSelf={selectedUser.id === selfId}
          onClose={() => setQuery({ user: null })}
        />
      )}
    </Panel>
  );
};

const UserLoadError = ({ error }: { readonly error: unknown }) => (
  <div className="border-b border-line p-4">
    {toApiFailure(error).code === 'NOT_FOUND' ? (
      <Notice tone="neutral" role="status" title="User not found">
        <p className="text-soft">To restore a deleted user, browse a cluster backup and restore the user’s record.</p>
      </Notice>
    ) : (
      <ReadFailure error={error} subject="The user" />
    )}
  </div>
);

const UserTable = ({ users, selfId, onOpen, isPartial }: UsersListProps) => (
  <DataTable
    label="Users"
    rows={users}
    getRowId={(user) => user.id}
    columns={[
      {
        header: 'User',
        cell: (user) => <UserIdentity user={user} isSelf={user.id === selfId} />,
        sortValue: (user) => user.userName,
      },
      {
        header: 'Role',
        truncate: 'normal',
        cell: (user) => (
          <>
            {capitalize(user.role)}
            <span className="ml-2 text-xs text-soft">{formatProjectRoles(user.projectRoles)}</span>
          </>
        ),
        sortValue: (user) => user.role,
      },
      { header: 'Status', cell: (user) => <UserStateMark user={user} />, sortValue: (user) => user.state },
      { header: 'Authentication', cell: (user) => <SignInMethod user={user} /> },
      {
        header: 'Last sign-in',
        cell: (user) => <LastSignIn user={user} />,
        sortValue: (user) => user.lastSignInAt,
        isDescendingFirst: true,
      },
    ]}
    actions={(user) => <ManageButton user={user} onOpen={onOpen} />}
    rowProps={(user) => ({ 'aria-label': user.userName, className: 'hover:bg-raised/50' })}
    isPartial={isPartial}
  />
);

const ManageButton = ({ user, onOpen }: { readonly user: User; readonly onOpen: (user: User) => void }) => (
  <Button size="small" aria-label={`Manage ${user.userName}…`} onClick={() => onOpen(user)}>
    Manage…
  </Button>
);
