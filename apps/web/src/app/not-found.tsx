import { BrandMark } from '../components/brand-mark';
import { pageLink } from '../lib/page-link';

/** The page for URLs that match no route. */
const NotFound = () => (
  <main id="main" className="grid min-h-dvh place-items-center p-6">
    <div className="flex max-w-sm flex-col items-start gap-3">
      <BrandMark />
      <h1 className="text-2xl font-semibold tracking-tight">Page not found</h1>
      <p className="text-soft">The URL is incorrect, or it belongs to a different version of Quorate.</p>
      <a href={pageLink('/')} className="font-medium text-accent underline underline-offset-4">
        Go to the overview
      </a>
    </div>
  </main>
);

export default NotFound;
