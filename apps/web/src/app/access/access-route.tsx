import { PageSection } from '../../components/page-section';
import { ApiTokensPanel } from '../../features/access/api-tokens-panel';
import { SessionsPanel } from '../../features/access/sessions-panel';
import { UsersPanel } from '../../features/access/users-panel';
import { AppFrame } from '../app-frame';

/** The users with their API tokens and sessions. Only administrators see other users. */
export const AccessRoute = () => (
  <AppFrame title="Users">
    {(page) => (
      <>
        <PageSection name={null}>
          <UsersPanel {...page} />
        </PageSection>
        <PageSection name="tokens">
          <ApiTokensPanel {...page} />
        </PageSection>
        <PageSection name="sessions">
          <SessionsPanel {...page} />
        </PageSection>
      </>
    )}
  </AppFrame>
);
