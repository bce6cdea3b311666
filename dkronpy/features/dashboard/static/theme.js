// Gives the page the colours that the viewer has chosen before it is first shown. Then core/prefs.js takes over.
document.documentElement.dataset.theme = localStorage.getItem('dkronpy.theme') ?? 'auto';
