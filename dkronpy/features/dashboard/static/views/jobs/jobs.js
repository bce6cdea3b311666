// The jobs, as one list or in folders. The server searches, filters, sorts and pages them.
import { computed, html, useState } from '../../lib.js';
import { may } from '../../core/access.js';
import { overview } from '../../core/live.js';
import { href, route } from '../../core/router.js';
import { Icon } from '../../parts/icons.js';
import { lazy } from '../../parts/lazy.js';
import { Heading } from '../../parts/page.js';
import { filtersOf, JobFilters } from './filters.js';
import { JobFolders } from './folders.js';
import { JobList } from './list.js';

const FirstJob = lazy(() => import('../start/first-job.js'), 'FirstJob');
const empty = computed(() => overview.value?.jobs.total === 0);

export function Jobs() {
  const filters = filtersOf(route.value.query);
  const [shown, setShown] = useState(false);
  const deleted = html`<a class="button plain" href=${href(['deleted'])}><${Icon} name="trash" /><span class="roomy">Deleted jobs</span></a>`;
  if (empty.value && !Object.keys(filters).length) {
    return html`<${Heading} title="Jobs">${deleted}${may('edit') && html`<a class="button" href=${href(['new'])}><${Icon} name="plus" />New job</a>`}<//><${FirstJob} />`;
  }
  return html`
    <${Heading} title="Jobs">
      ${deleted}
      ${may('edit') && html`<a class="button" href=${href(['import'])}>Import a crontab</a>`}
      ${may('edit') && html`<a class="button primary" href=${href(['new'])}><${Icon} name="plus" />New job</a>`}
    <//>
    <${JobFilters} listed=${shown} />
    ${route.value.query.by ? html`<${JobFolders} filters=${filters} onShown=${setShown} />` : html`<${JobList} filters=${filters} onShown=${setShown} />`}`;
}
