/**
 * An empty page that makes Next.js export an HTML file for this URL. The root layout renders the content, using the
 * route table in `app/routes.ts`.
 */
const Page = () => null;

export default Page;
