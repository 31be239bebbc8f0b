'use client';

import { roleAllows } from '@quorate/core/access/role-allows';
import type { Member } from '@quorate/core/cluster/member';
import { queryOptions, useQuery } from '@tanstack/react-query';
import { BookOpen, Clock, Keyboard, LogOut, Moon, Server, Settings, Sun } from 'lucide-react';
import { useState } from 'react';
import { memberLabel } from '../../components/member-label';
import { actionLooks, offersOf } from '../../features/members/member-action';
import { settingsQuery } from '../../features/settings/settings-query';
import { useApi, useServingUrl, useTRPC } from '../../lib/api-context';
import { linkTo, navigate } from '../../lib/navigate';
import { useReader, useSession } from '../../lib/session/session-context';
import { themePreference } from '../../lib/theme';
import { timeZonePreference } from '../../lib/time-zone';
import { CommandPalette, type PaletteCommand } from './command-palette';
import { listCatalog, withoutCatalogGuides } from './palette-catalog';
import { useThings } from './use-things';

type PaletteProps = { readonly members: readonly Member[]; readonly onHelp: () => void; readonly onClose: () => void };

/** The palette with all that it knows: pages, actions, members, documents, settings, and what the replica finds by the text. */
export const Palette = ({ members, onHelp, onClose }: PaletteProps) => {
  const session = useSession();
  const servingUrl = useServingUrl();
  const read = (document: string) => () => void window.open(`${servingUrl}/docs/${document}`, '_blank', 'noopener');
  const { role } = useReader();
  const [text, setText] = useState('');
  const documents = useQuery(documentsQuery);
  const settings = useQuery(settingsQuery(useTRPC(), useApi(), members.find(({ isSelf }) => isSelf)?.id ?? ''));
  const catalog = listCatalog(role);
  const commands: readonly PaletteCommand[] = [
    ...catalog.map(({ address, isGuide, ...entry }) => ({
      ...entry,
      run: isGuide ? read(address) : () => navigate(address),
    })),
    ...members.map((member) => ({
      id: member.id,
      group: 'Replicas',
      label: memberLabel(member),
      words: `${member.role} ${member.id}`,
      icon: Server,
      run: () => navigate(`/replicas?id=${member.id}`),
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
    ...withoutCatalogGuides(documents.data ?? [], catalog).map(({ path, title, words }) => ({
      id: path,
      group: 'Help',
      label: title,
      words,
      icon: BookOpen,
      isRare: true,
      run: read(path),
    })),
    ...(settings.data?.settings ?? []).map(({ key }) => ({
      id: `setting ${key}`,
      group: 'Settings',
      label: key,
      icon: Settings,
      isRare: true,
      run: () => navigate(`/settings?search=${key}`),
    })),
  ];
  return (
    <CommandPalette commands={commands} {...useThings(text, role)} text={text} onText={setText} onClose={onClose} />
  );
};

const memberActions = (members: readonly Member[]): readonly PaletteCommand[] =>
  members.flatMap((member) =>
    offersOf(members, member, null)
      .filter(({ disabledReason }) => disabledReason === null)
      .map(({ action }) => ({
        id: `${action} ${member.id}`,
        group: 'Replicas',
        label: `${actionLooks[action].verb} ${memberLabel(member)}…`,
        icon: actionLooks[action].icon,
        isRare: true,
        run: () => navigate(`/replicas?do=${action}&of=${member.id}`),
      })),
  );

/** Written by `render-documents.mjs`. */
const documentsQuery = queryOptions({
  queryKey: ['documents'],
  queryFn: async ({
    signal,
  }): Promise<readonly { readonly path: string; readonly title: string; readonly words: string }[]> =>
    (await fetch(linkTo('/docs/titles.json'), { signal })).json().then((list) => (Array.isArray(list) ? list : [])),
  staleTime: Number.POSITIVE_INFINITY,
  retry: false,
});
