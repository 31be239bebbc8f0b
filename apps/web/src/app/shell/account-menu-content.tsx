'use client';

import { LogOut, Monitor, Moon, Sun, UserCog } from 'lucide-react';
import { PageLink } from '../../components/page-link';
import { usePreference } from '../../lib/preference';
import { useReader, useSession } from '../../lib/session/session-context';
import { type Theme, themePreference, useTheme } from '../../lib/theme';
import { type TimeZone, timeZonePreference } from '../../lib/time-zone';
import { Button } from '../../ui/button';
import { type Segment, Segmented } from '../../ui/segmented';

const zoneSegments = [
  { value: 'local', label: 'Local' },
  { value: 'utc', label: 'UTC' },
] as const satisfies readonly Segment<TimeZone>[];

const themeSegments = [
  { value: 'light', label: 'Light', icon: Sun },
  { value: 'system', label: 'System', icon: Monitor },
  { value: 'dark', label: 'Dark', icon: Moon },
] as const satisfies readonly Segment<Theme>[];

/** What stands in the reader's menu. */
export const AccountMenuContent = ({ onLeave }: { readonly onLeave: () => void }) => {
  const reader = useReader();
  const session = useSession();
  const zone = usePreference(timeZonePreference);
  const theme = useTheme();
  return (
    <>
      <div className="flex flex-col gap-4 p-4">
        <div className="flex flex-col">
          <span className="font-semibold break-words">{reader.name}</span>
          <span className="text-xs text-soft">{reader.role}</span>
        </div>
        <div className="flex items-center justify-between gap-3">
          <span className="text-soft">Time zone</span>
          <Segmented label="Time zone" segments={zoneSegments} value={zone} onChange={timeZonePreference.write} />
        </div>
        <div className="flex items-center justify-between gap-3">
          <span className="text-soft">Theme</span>
          <Segmented label="Theme" segments={themeSegments} value={theme} onChange={themePreference.write} />
        </div>
      </div>
      <div className="flex flex-col gap-2 border-t border-line p-4">
        <PageLink
          href="/account"
          onClick={onLeave}
          className="flex items-center gap-2 font-medium text-accent underline-offset-4 hover:underline"
        >
          <UserCog aria-hidden className="size-4" />
          Account settings
        </PageLink>
        <Button icon={LogOut} onClick={() => void session.end(false).catch(() => undefined)}>
          Sign out
        </Button>
      </div>
    </>
  );
};
