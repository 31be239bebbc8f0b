/** Splits rendered pages into the entries that search.js indexes in the browser. */

const ENTITIES = { '&amp;': '&', '&lt;': '<', '&gt;': '>', '&quot;': '"', '&#39;': "'" };
const HEADING = /<h[1-4] id="([^"]*)">(.*?)<\/h[1-4]>/;
const ROW_WITH_ID = /<tr id="([^"]+)">(.*?)<\/tr>/gs;

/**
 * Returns one entry for each heading of a page, and one for each table row that describes an error code.
 *
 * @param {{ url: string, title: string, html: string }} page `url` is relative to /docs/.
 * @returns {{ url: string, page: string, heading: string, text: string }[]} The entry for the page's introduction has
 *   the title as its heading.
 */
export function createSearchEntries({ url, title, html }) {
  const toEntry = (id, heading, body) => ({
    url: id === 'top' ? url : `${url}#${id}`,
    page: title,
    heading: plainText(heading),
    text: plainText(body),
  });
  const sections = html
    .replace(ROW_WITH_ID, '')
    .split(/(?=<h[1-4] id=)/)
    .flatMap((section) => {
      const heading = HEADING.exec(section);
      return heading === null ? [] : [toEntry(heading[1], heading[2], section.slice(heading[0].length))];
    });
  const rows = [...html.matchAll(ROW_WITH_ID)].map(([, code, cells]) => toEntry(code, code, cells));
  return [...sections, ...rows];
}

function plainText(html) {
  return html
    .replace(/<thead>.*?<\/thead>/gs, '')
    .replaceAll('</td>', ' · ')
    .replace(/<[^>]+>/g, '')
    .replace(/&(?:amp|lt|gt|quot|#39);/g, (entity) => ENTITIES[entity])
    .replace(/\s+/g, ' ')
    .replace(/(?:· )+/g, '· ')
    .replace(/· $/, '')
    .trim();
}
