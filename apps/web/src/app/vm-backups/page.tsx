/** The layout shows the page of the address (`app/routes.ts`); this file only makes the address exist in the export. */
const Page = () => null;

export default Page;
