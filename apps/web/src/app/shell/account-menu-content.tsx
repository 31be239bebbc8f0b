import { LogOut, Monitor, Moon, Sun, UserCog } from 'lucide-react';
import { PageLink } from '../../components/page-link';
import { pageLink } from '../../lib/page-link';
import { usePreference } from '../../lib/preference';
import { useCurrentUser, useSession } from '../../lib/session/session-context';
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

/** The content of the account menu: the user's name and role, display preferences and the sign-out button. */
export const AccountMenuContent = ({ onNavigate }: { readonly onNavigate: () => void }) => {
  const currentUser = useCurrentUser();
  const session = useSession();
  const zone = usePreference(timeZonePreference);
  const theme = useTheme();
  return (
    <>
      <div className="flex flex-col gap-4 p-4">
        <div className="flex flex-col">
          <span className="font-semibold break-words">{currentUser.name}</span>
          <span className="text-xs text-soft">{currentUser.role}</span>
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
          href={pageLink('/account')}
          onClick={onNavigate}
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
