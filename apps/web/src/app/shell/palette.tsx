import { roleAllows } from '@quorate/core/access/role-allows';
import type { Member } from '@quorate/core/cluster/member';
import { queryOptions, useQuery } from '@tanstack/react-query';
import { BookOpen, Clock, Keyboard, LogOut, Moon, Server, Settings, Sun } from 'lucide-react';
import { memberLabel } from '../../components/member-label';
import { listMemberActions, MEMBER_ACTION_DISPLAY } from '../../features/control-plane/member-action';
import { settingsQuery } from '../../features/settings/settings-query';
import { useServingUrl, useTRPC } from '../../lib/api-context';
import { followLink } from '../../lib/leave-guard';
import { toHref } from '../../lib/navigate';
import { pageLink } from '../../lib/page-link';
import { useRoles } from '../../lib/project-context';
import { useSession } from '../../lib/session/session-context';
import { themePreference } from '../../lib/theme';
import { timeZonePreference } from '../../lib/time-zone';
import { CommandPalette, type PaletteCommand } from './command-palette';
import { listCatalog, withoutCatalogGuides } from './palette-catalog';
import { useResourceSearch } from './use-resource-search';

type PaletteProps = {
  readonly members: readonly Member[];
  readonly text: string;
  readonly onText: (text: string) => void;
  readonly onHelp: () => void;
  readonly onClose: () => void;
};

/**
 * Collects the command palette's entries (pages, actions, replicas, documents, settings and server search results) and
 * renders the palette.
 */
export const Palette = ({ members, text, onText, onHelp, onClose }: PaletteProps) => {
  const session = useSession();
  const servingUrl = useServingUrl();
  const openDocument = (document: string) => () =>
    void window.open(`${servingUrl}/docs/${document}`, '_blank', 'noopener');
  const { role, projectRoles = {} } = useRoles();
  const documents = useQuery(documentsQuery);
  const settings = useQuery({
    ...settingsQuery(useTRPC()),
    enabled: role !== 'member',
  });
  const catalog = listCatalog(role, Object.values(projectRoles).includes('developer'));
  const commands: readonly PaletteCommand[] = [
    ...catalog.map(({ address, isGuide, ...entry }) => ({
      ...entry,
      run: isGuide ? openDocument(address) : () => followLink(address),
    })),
    ...(role === 'member' ? [] : members).map((member) => ({
      id: member.id,
      isSearchOnly: true,
      group: 'Control plane',
      label: memberLabel(member),
      keywords: `${member.role} ${member.id}`,
      icon: Server,
      run: () => followLink(pageLink('/control-plane', { id: member.id })),
    })),
    { id: 'light', group: 'Actions', label: 'Light theme', icon: Sun, run: () => themePreference.write('light') },
    { id: 'dark', group: 'Actions', label: 'Dark theme', icon: Moon, run: () => themePreference.write('dark') },
    {
      id: 'utc',
      group: 'Actions',
      label: 'Show times in UTC',
      icon: Clock,
      run: () => timeZonePreference.write('utc'),
    },
    {
      id: 'local',
      group: 'Actions',
      label: 'Show local times',
      icon: Clock,
      run: () => timeZonePreference.write('local'),
    },
    { id: 'keys', group: 'Actions', label: 'Keyboard shortcuts', icon: Keyboard, run: onHelp },
    {
      id: 'out',
      group: 'Actions',
      label: 'Sign out',
      icon: LogOut,
      run: () => void session.end(false).catch(() => undefined),
    },
    ...(roleAllows(role, 'operator') ? memberActions(members) : []),
    ...withoutCatalogGuides(documents.data ?? [], catalog).map(({ path, title, keywords }) => ({
      id: path,
      group: 'Help',
      label: title,
      keywords,
      icon: BookOpen,
      isSearchOnly: true,
      run: openDocument(path),
    })),
    ...(settings.data?.settings ?? []).map(({ key }) => ({
      id: `setting ${key}`,
      group: 'Settings',
      label: key,
      icon: Settings,
      isSearchOnly: true,
      run: () => followLink(pageLink('/hosts', { name: settings.data?.replica, tab: 'configuration', search: key })),
    })),
  ];
  return (
    <CommandPalette
      commands={commands}
      {...useResourceSearch(text, role)}
      text={text}
      onText={onText}
      onClose={onClose}
    />
  );
};

const memberActions = (members: readonly Member[]): readonly PaletteCommand[] =>
  members.flatMap((member) =>
    listMemberActions(members, member, null)
      .filter(({ disabledReason }) => disabledReason === null)
      .map(({ action }) => ({
        id: `${action} ${member.id}`,
        group: 'Control plane',
        label: `${MEMBER_ACTION_DISPLAY[action].verb} ${memberLabel(member)}…`,
        icon: MEMBER_ACTION_DISPLAY[action].icon,
        isSearchOnly: true,
        run: () => followLink(pageLink('/control-plane', { do: action, of: member.id })),
      })),
  );

/** The index of the documentation, which `render-documents.mjs` generates. */
const documentsQuery = queryOptions({
  queryKey: ['documents'],
  queryFn: async ({
    signal,
  }): Promise<readonly { readonly path: string; readonly title: string; readonly keywords: string }[]> =>
    (await fetch(toHref('/docs/titles.json'), { signal })).json().then((list) => (Array.isArray(list) ? list : [])),
  staleTime: Number.POSITIVE_INFINITY,
  retry: false,
});
